name: orders
description: An application that uses the Consul stack's outputs, in Pulumi's YAML
runtime: yaml
config:
  consulStack:
    type: string
  namespace:
    type: string
    default: shop
  image:
    type: string
resources:
  consul:
    type: pulumi:pulumi:StackReference
    properties:
      name: ${consulStack}
  orders:
    type: kubernetes:apps/v1:Deployment
    properties:
      metadata:
        name: orders
        namespace: ${namespace}
        labels: { app.kubernetes.io/name: orders }
      spec:
        replicas: 3
        selector: { matchLabels: { app.kubernetes.io/name: orders } }
        template:
          metadata:
            labels: { app.kubernetes.io/name: orders }
            # Rotating the token triggers a rolling restart of the pods.
            annotations: { consul-token: "${consul.outputs.apps.orders.accessorId}" }
          spec:
            automountServiceAccountToken: false
            # If the Consul stack has no controller, remove these two fields and `lifecycle`.
            readinessGates: ${consul.outputs.apps.orders.controller.pod.readinessGates}
            terminationGracePeriodSeconds: ${consul.outputs.apps.orders.controller.pod.terminationGracePeriodSeconds}
            containers:
              - name: orders
                image: ${image}
                env: ${consul.outputs.apps.orders.environment}
                readinessProbe: { httpGet: { path: /health/ready, port: 8080 } }
                lifecycle: ${consul.outputs.apps.orders.controller.container.lifecycle}
