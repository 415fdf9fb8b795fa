# An empty merge removes keys without a value, such as the `env:` that many charts render.
apiVersion: builtin
kind: PatchTransformer
metadata: { name: remove-empty-keys }
target: { kind: Deployment, name: orders }
patch: |
  kind: Any
  metadata: { name: any }
---
# Appends a placeholder to each list, which creates the list if it is missing.
apiVersion: builtin
kind: ReplacementTransformer
metadata: { name: create-environment }
replacements:
  - source: { kind: Deployment, name: orders }
    targets:
      - select: { kind: Deployment, name: orders }
        options: { create: true }
        fieldPaths:
          - spec.template.spec.containers.0.envFrom.[placeholder=end].placeholder
          - spec.template.spec.containers.0.env.[placeholder=end].placeholder
---
# These go first, so that the container's own take precedence.
apiVersion: builtin
kind: PatchTransformer
metadata: { name: add-environment }
target: { kind: Deployment, name: orders }
patch: |
  - { op: remove, path: /spec/template/spec/containers/0/envFrom/-1 }
  - { op: remove, path: /spec/template/spec/containers/0/env/-1 }
  - op: add
    path: /spec/template/spec/containers/0/envFrom/0
    value: { configMapRef: { name: orders-consul-access } }
  - op: add
    path: /spec/template/spec/containers/0/env/0
    value: { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
  - op: add
    path: /spec/template/spec/containers/0/env/1
    value: { name: CONSUL_HTTP_TOKEN, valueFrom: { secretKeyRef: { name: orders-consul-token, key: token } } }
  - op: add
    path: /spec/template/spec/containers/0/env/2
    value: { name: SPRING_CLOUD_CONSUL_TOKEN, valueFrom: { secretKeyRef: { name: orders-consul-token, key: token } } }
---
# Of two variables with the same name, an empty merge keeps the last, which is the container's own.
apiVersion: builtin
kind: PatchTransformer
metadata: { name: remove-duplicates }
target: { kind: Deployment, name: orders }
patch: |
  kind: Any
  metadata: { name: any }
