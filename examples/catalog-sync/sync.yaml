# Syncs Kubernetes Services to Consul with HashiCorp's catalog sync. See README.md. Set the server addresses, the
# datacenter name (in two places), the CA certificate and the namespaces.
apiVersion: v1
kind: ConfigMap
metadata:
  name: catalog-sync
  namespace: consul-sync
data:
  # The caCertificate output of the Consul stack.
  ca.pem: |
    -----BEGIN CERTIFICATE-----
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: catalog-sync
  namespace: consul-sync
---
# Read-only. The sync lists Services in all namespaces, regardless of which namespaces it registers.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: consul-catalog-sync
rules:
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: consul-catalog-sync
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: consul-catalog-sync }
subjects:
  - { kind: ServiceAccount, name: catalog-sync, namespace: consul-sync }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: catalog-sync
  namespace: consul-sync
  labels: { app.kubernetes.io/name: catalog-sync }
spec:
  # Two replicas would overwrite each other's entries.
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels: { app.kubernetes.io/name: catalog-sync }
  template:
    metadata:
      labels: { app.kubernetes.io/name: catalog-sync }
    spec:
      serviceAccountName: catalog-sync
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 100
        runAsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: catalog-sync
          # The release that HashiCorp's chart pairs with Consul 1.22.
          image: hashicorp/consul-k8s-control-plane:1.9.11
          command: [consul-k8s-control-plane, sync-catalog]
          args:
            - -log-json
            # Sync to Consul only, and only the annotated Services in these namespaces. See README.md.
            - -to-k8s=false
            - -k8s-default-sync=false
            - -allow-k8s-namespace=shop
            # The token can write only names with this prefix, so no Service can take a Consul application's name.
            - -consul-service-prefix=k8s-
            - -add-k8s-namespace-suffix
            - -consul-node-name=k8s-sync
            - -consul-write-interval=10s
          env:
            # If the servers run in Kubernetes, use consul-server.consul.svc with no prefix.
            - { name: CONSUL_ADDRESSES, value: "exec=/bin/echo 10.16.190.28 10.16.190.40 10.16.190.70" }
            - { name: CONSUL_GRPC_PORT, value: "8503" }
            - { name: CONSUL_HTTP_PORT, value: "8501" }
            - { name: CONSUL_DATACENTER, value: dc1 }
            - { name: CONSUL_USE_TLS, value: "true" }
            - { name: CONSUL_TLS_SERVER_NAME, value: server.dc1.consul }
            - { name: CONSUL_CACERT_FILE, value: /consul/ca/ca.pem }
            # The Secret that consul:apps creates for catalog-sync.
            - { name: CONSUL_ACL_TOKEN, valueFrom: { secretKeyRef: { name: catalog-sync-consul-token, key: token } } }
          # No liveness probe: the sync tolerates a Consul outage without a restart.
          readinessProbe:
            httpGet: { path: /health/ready, port: 8080 }
            initialDelaySeconds: 5
            periodSeconds: 5
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: ca, mountPath: /consul/ca, readOnly: true }
      volumes:
        - name: ca
          configMap: { name: catalog-sync }
