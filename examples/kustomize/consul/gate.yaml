# Holds a rollout until the new pod passes in Consul.
apiVersion: builtin
kind: ReplacementTransformer
metadata: { name: create-gates }
replacements:
  - source: { kind: Deployment, name: orders }
    targets:
      - select: { kind: Deployment, name: orders }
        options: { create: true }
        fieldPaths:
          - spec.template.spec.readinessGates.[placeholder=end].placeholder
---
apiVersion: builtin
kind: PatchTransformer
metadata: { name: add-gate }
target: { kind: Deployment, name: orders }
patch: |
  - { op: remove, path: /spec/template/spec/readinessGates/-1 }
  - op: add
    path: /spec/template/spec/readinessGates/-
    value: { conditionType: consul-alicloud/registered }
