# Kubernetes' default of 30 s, plus the sleep. Fails if the pod has its own grace period.
apiVersion: builtin
kind: PatchTransformer
metadata: { name: add-grace-period }
target: { kind: Deployment, name: orders }
patch: |
  - { op: test, path: /spec/template/spec/terminationGracePeriodSeconds, value: null }
  - { op: add, path: /spec/template/spec/terminationGracePeriodSeconds, value: 40 }
