# The equivalent values for a Helm chart with the usual environment settings. Key names vary by chart.
# With consul:springDiscovery, use the ConfigMap orders-consul-access and the hooks of docs/operations/applications.md.
extraEnvFrom:
  - configMapRef: { name: consul-access }
extraEnv:
  - name: POD_IP
    valueFrom: { fieldRef: { fieldPath: status.podIP } }
  - name: CONSUL_HTTP_TOKEN
    valueFrom: { secretKeyRef: { name: orders-consul-token, key: token } }
  - name: SPRING_CLOUD_CONSUL_TOKEN
    valueFrom: { secretKeyRef: { name: orders-consul-token, key: token } }
