# Values for the chart from `helm create`. The label needs consul:agents.injection and Kubernetes 1.36. On an earlier
# version, remove it and use ../kustomize. See docs/operations/applications.md.
podLabels:
  consul-alicloud/app: orders
replicaCount: 2
image: { repository: registry.example.com/orders, tag: "1.0.0" }
service: { port: 8080 }
readinessProbe:
  httpGet: { path: /actuator/health/readiness, port: http }
  periodSeconds: 2
  timeoutSeconds: 2
livenessProbe:
  httpGet: { path: /actuator/health/liveness, port: http }
  initialDelaySeconds: 150
  timeoutSeconds: 3
