apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - workload.yaml
transformers:
  - consul/environment.yaml
  # Omit the rest if the pod registers nothing, or if the controller is off.
  - consul/gate.yaml
  - consul/sleep.yaml # omit if the container has its own preStop
  - consul/grace-period.yaml # omit if the pod has its own terminationGracePeriodSeconds
