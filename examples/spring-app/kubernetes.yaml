# Deploys the application. Replace the image with your own; `mvn spring-boot:build-image` builds one (requires Docker).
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
          # Avoid /actuator/health: it returns 503 while the agent is down, so the kubelet would kill a healthy service.
          livenessProbe:
            httpGet: { path: /actuator/health/liveness, port: http }
            initialDelaySeconds: 150
            periodSeconds: 5
            timeoutSeconds: 3
          readinessProbe:
            httpGet: { path: /actuator/health/readiness, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              sleep: { seconds: 10 }
          resources:
            requests: { cpu: 100m, memory: 384Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            runAsNonRoot: true
            runAsUser: 1000
            capabilities: { drop: [ALL] }
