# Deploys the Python, Go or Node application. Replace the image with your own.
# It is connected without the label, so it also works before Kubernetes 1.36. See docs/operations/applications.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
  namespace: shop
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: orders }
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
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
          image: registry.example/shop/orders:1
          envFrom:
            - configMapRef: { name: orders-consul-access }
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: CONSUL_HTTP_TOKEN
              valueFrom: { secretKeyRef: { name: orders-consul-token, key: token } }
            - name: SPRING_CLOUD_CONSUL_TOKEN
              valueFrom: { secretKeyRef: { name: orders-consul-token, key: token } }
          ports:
            - { name: http, containerPort: 8080 }
          livenessProbe:
            httpGet: { path: /health/live, port: http }
            initialDelaySeconds: 30
            periodSeconds: 5
            timeoutSeconds: 3
          readinessProbe:
            httpGet: { path: /health/ready, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              sleep: { seconds: 10 }
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            runAsNonRoot: true
            runAsUser: 1000
            capabilities: { drop: [ALL] }
