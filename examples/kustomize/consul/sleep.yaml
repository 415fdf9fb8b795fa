# Keeps the pod serving until its callers' caches expire. Fails if the container has its own preStop.
apiVersion: builtin
kind: ReplacementTransformer
metadata: { name: create-lifecycle }
replacements:
  - source: { kind: Deployment, name: orders }
    targets:
      - select: { kind: Deployment, name: orders }
        options: { create: true }
        fieldPaths:
          - spec.template.spec.containers.0.lifecycle.placeholder
---
apiVersion: builtin
kind: PatchTransformer
metadata: { name: add-sleep }
target: { kind: Deployment, name: orders }
patch: |
  - { op: remove, path: /spec/template/spec/containers/0/lifecycle/placeholder }
  - { op: test, path: /spec/template/spec/containers/0/lifecycle/preStop, value: null }
  - op: add
    path: /spec/template/spec/containers/0/lifecycle/preStop
    value: { sleep: { seconds: 10 } }
