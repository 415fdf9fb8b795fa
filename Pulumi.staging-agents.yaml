# yaml-language-server: $schema=settings/stack-file.schema.json
# Staging counterpart of prod-agents. The agents join the servers of the staging-servers stack.
config:
  alicloud:region: cn-hangzhou
  consul:environment: staging
  consul:version: 2.1.1
  consul:serversStack: organization/consul/staging-servers
  # Docker Hub is slow or unreachable from mainland China (docs/operations/mainland-china.md). In other regions, remove this setting.
  consul:imageRegistry: registry-vpc.cn-hangzhou.aliyuncs.com/example
  consul:cluster:
    ackClusterId: c4444444444444444444444444444444
  consul:agents:
    # Keeps HTTP lookups working while an agent is down (docs/reference/cache.md).
    cache:
      enabled: true
      image: registry-vpc.cn-hangzhou.aliyuncs.com/example/nginx:1.30.9-alpine # remove along with imageRegistry
    # Takes dead and terminating pods out of discovery (docs/reference/controller.md).
    controller:
      enabled: true
      image: registry-vpc.cn-hangzhou.aliyuncs.com/example/node:26.15.1-alpine # remove along with imageRegistry
    # Connects pods by a label. Remove it before Kubernetes 1.36 (docs/operations/applications.md#the-label).
    injection: { enabled: true }
  consul:dns:
    coredns: patch
    clusterIp: 172.23.10.53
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
  consul:logins:
    apiServer: https://10.17.0.10:6443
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
