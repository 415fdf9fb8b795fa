# An application that is connected without the label. The Consul stack's `consul:apps` setting creates the ConfigMap and
# the Secret in this namespace. See docs/operations/applications.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
  namespace: shop
  labels: { app.kubernetes.io/name: orders }
spec:
  replicas: 3
  selector: { matchLabels: { app.kubernetes.io/name: orders } }
  strategy:
    rollingUpdate: { maxUnavailable: 0 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: orders }
    spec:
      automountServiceAccountToken: false
      # Needs consul:agents.controller. Without it, a pod with the gate is never ready.
      readinessGates:
        - conditionType: consul-alicloud/registered
      terminationGracePeriodSeconds: 40
      containers:
        - name: orders
          image: registry.example.com/orders:1.0.0
          envFrom:
            - configMapRef: { name: orders-consul-access }
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: CONSUL_HTTP_TOKEN
              valueFrom: { secretKeyRef: { name: orders-consul-token, key: token } }
            - name: SPRING_CLOUD_CONSUL_TOKEN
              valueFrom: { secretKeyRef: { name: orders-consul-token, key: token } }
          readinessProbe:
            httpGet: { path: /actuator/health/readiness, port: 8080 }
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              sleep: { seconds: 10 }
