# yaml-language-server: $schema=settings/stack-file.schema.json
# Agents and all other Kubernetes resources. The agents join the servers of the prod-servers stack.
# Create one stack like this for each Kubernetes cluster. See docs/operations/two-stacks.md.
config:
  alicloud:region: cn-shanghai
  consul:environment: prod
  consul:version: 2.1.1
  consul:serversStack: organization/consul/prod-servers
  # Docker Hub is slow or unreachable from mainland China (docs/operations/mainland-china.md). In other regions, remove this setting.
  consul:imageRegistry: registry-vpc.cn-shanghai.aliyuncs.com/example
  consul:cluster:
    ackClusterId: c1111111111111111111111111111111
  consul:agents:
    # Keeps HTTP lookups working while an agent is down (docs/reference/cache.md).
    cache:
      enabled: true
      image: registry-vpc.cn-shanghai.aliyuncs.com/example/nginx:1.30.9-alpine # remove along with imageRegistry
    # Takes dead and terminating pods out of discovery (docs/reference/controller.md).
    controller:
      enabled: true
      image: registry-vpc.cn-shanghai.aliyuncs.com/example/node:26.15.1-alpine # remove along with imageRegistry
  consul:dns:
    coredns: patch
    clusterIp: 172.22.10.53
  # Applications on Spring Cloud Consul before 4.0 need http-check (docs/reference/spring.md).
  consul:springDiscovery: heartbeat
  consul:apps:
    - name: orders
      namespace: shop
      services: [orders]
      kv:
        read: [config/application/, config/orders/]
        write: [state/orders/]
    # Used by examples/stack-typescript to write the configuration that orders reads.
    - name: orders-config
      namespace: shop
      kv:
        write: [config/orders/]
  # Applications that log in with their Kubernetes service account to obtain an ACL token.
  consul:logins:
    # URL at which the Consul servers reach the Kubernetes API server.
    apiServer: https://10.18.0.10:6443
    namespaces:
      - namespace: web
        kv:
          read: [config/web/]
  consul:monitoring:
    namespace: monitoring
    labels:
      release: kube-prometheus-stack
  # Maintenance window for scheduled renewals (docs/operations/maintenance.md).
  consul:maintenance:
    timeZone: Asia/Shanghai
