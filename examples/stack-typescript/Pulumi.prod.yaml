# Also configure cluster access: either set context or run `pulumi config set --secret kubeconfig`.
config:
  orders:consulStack: organization/consul/prod
  orders:context: prod
