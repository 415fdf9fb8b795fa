# yaml-language-server: $schema=settings/stack-file.schema.json
# Three ECS servers in three zones, an agent on every node of an ACK cluster, and most optional features.
# Replace the example IDs and remove the blocks that you do not need. See docs/reference/settings.md for all settings.
config:
  alicloud:region: cn-hangzhou
  consul:environment: prod
  consul:version: 2.1.1
  consul:datacenter: aly-consul
  # Docker Hub and HashiCorp's release site are slow or unreachable from mainland China. `npm run mirror` populates
  # these mirrors and prints the checksum (docs/operations/mainland-china.md). In other regions, remove the next three settings.
  consul:downloadMirror: https://example-consul-mirror.oss-cn-hangzhou-internal.aliyuncs.com/consul
  consul:downloadSha256: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  consul:imageRegistry: registry-vpc.cn-hangzhou.aliyuncs.com/example
  consul:cluster:
    ackClusterId: c0123456789abcdef0123456789abcdef
  consul:servers:
    platform: ecs
    vpcId: vpc-bp1example0000000000
    imageId: ubuntu_24_04_x64_20G_alibase_20260615.vhd
    instanceType: ecs.g7.large
    nodes:
      - name: consul-1
        zone: cn-hangzhou-h
        vswitchId: vsw-bp1example000000000h
        vswitchCidr: 10.16.190.0/27
        address: 10.16.190.28
      - name: consul-2
        zone: cn-hangzhou-i
        vswitchId: vsw-bp1example000000000i
        vswitchCidr: 10.16.190.32/27
        address: 10.16.190.40
      - name: consul-3
        zone: cn-hangzhou-j
        vswitchId: vsw-bp1example000000000j
        vswitchCidr: 10.16.190.64/27
        address: 10.16.190.70
    dataDisk:
      size: 100
      performanceLevel: PL0
    allowedCidrs:
      nodes: [10.16.0.0/16]
      api: [10.16.250.0/24]
    # Security group of the Kubernetes nodes. Rules are added to allow gossip from the servers.
    nodeSecurityGroupId: sg-bp1example000000000n
    # Serves the Consul UI to allowedCidrs.api.
    ui: true
    tags:
      team: platform
  consul:agents:
    # Keeps HTTP lookups working while an agent is down (docs/reference/cache.md).
    cache:
      enabled: true
      image: registry-vpc.cn-hangzhou.aliyuncs.com/example/nginx:1.30.9-alpine # remove along with imageRegistry
    # Takes dead and terminating pods out of discovery (docs/reference/controller.md).
    controller:
      enabled: true
      image: registry-vpc.cn-hangzhou.aliyuncs.com/example/node:26.15.1-alpine # remove along with imageRegistry
    # Recommended from Kubernetes 1.36, to connect pods by a label (docs/operations/applications.md#the-label):
    # injection: { enabled: true }
    updatePace:
      minReadySeconds: 10
  # `patch` requires an existing ConfigMap that CoreDNS imports. Use `snippet` to configure CoreDNS manually.
  consul:dns:
    coredns: patch
    clusterIp: 172.21.10.53
  # Applications on Spring Cloud Consul before 4.0 need http-check (docs/reference/spring.md).
  consul:springDiscovery: heartbeat
  # The application namespaces must already exist.
  consul:apps:
    - name: orders
      namespace: shop
      services: [orders]
      # For a Spring application, set `preset: spring` instead of `read`. It also covers profiles.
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
    apiServer: https://10.16.0.10:6443
    namespaces:
      - namespace: web
        kv:
          read: [config/web/]
  # Saves a snapshot every six hours to each server's disk and to a new bucket. The name must be globally unique.
  consul:backups:
    bucket: example-consul-prod
    prefix: prod/
    # Recommended, so that a restore loses at most an hour:
    # everyHours: 1
    # keep: 48
    # Copies the snapshots to a new bucket in a second region (docs/operations/multi-region.md).
    replica:
      region: cn-shanghai
      bucket: example-consul-prod-replica
  # A cluster in another region. `npm run peer -- connect prod prod-dr` connects the two (docs/operations/peering.md).
  consul:peers:
    - name: prod-dr
      # The peer's servers.
      cidrs: [10.32.190.0/24]
      exportedServices: [orders]
  # Requires the Prometheus Operator and the Grafana dashboard sidecar.
  consul:monitoring:
    namespace: monitoring
    labels:
      release: kube-prometheus-stack
  # Maintenance window for scheduled renewals (docs/operations/maintenance.md).
  consul:maintenance:
    timeZone: Asia/Shanghai
  # Recommended, for alerts that do not depend on the Kubernetes cluster:
  #   pulumi config set --secret --path consul:alerts.webhookUrl
