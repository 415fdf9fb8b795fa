# yaml-language-server: $schema=settings/stack-file.schema.json
# Staging counterpart of prod, with smaller instances and disks and no deletion protection.
config:
  alicloud:region: cn-hangzhou
  consul:environment: staging
  consul:version: 2.1.1
  consul:datacenter: aly-consul-staging
  # Docker Hub and HashiCorp's release site are slow or unreachable from mainland China. `npm run mirror` populates
  # these mirrors and prints the checksum (docs/operations/mainland-china.md). In other regions, remove the next three settings.
  consul:downloadMirror: https://example-consul-mirror.oss-cn-hangzhou-internal.aliyuncs.com/consul
  consul:downloadSha256: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  consul:imageRegistry: registry-vpc.cn-hangzhou.aliyuncs.com/example
  consul:cluster:
    ackClusterId: c2222222222222222222222222222222
  consul:servers:
    platform: ecs
    vpcId: vpc-bp1example000000000s
    imageId: ubuntu_24_04_x64_20G_alibase_20260615.vhd
    instanceType: ecs.c7.large
    nodes:
      - name: consul-1
        zone: cn-hangzhou-h
        vswitchId: vsw-bp1example00000000sh
        vswitchCidr: 10.17.190.0/27
        address: 10.17.190.28
      - name: consul-2
        zone: cn-hangzhou-i
        vswitchId: vsw-bp1example00000000si
        vswitchCidr: 10.17.190.32/27
        address: 10.17.190.40
      - name: consul-3
        zone: cn-hangzhou-j
        vswitchId: vsw-bp1example00000000sj
        vswitchCidr: 10.17.190.64/27
        address: 10.17.190.70
    systemDisk:
      size: 20
    dataDisk:
      size: 20
    allowedCidrs:
      nodes: [10.17.0.0/16]
      api: [10.17.250.0/24]
    nodeSecurityGroupId: sg-bp1example00000000sn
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
  consul:dns:
    coredns: patch
    clusterIp: 172.20.10.53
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
  consul:backups:
    keep: 8
    bucket: example-consul-staging
    prefix: staging/
    bucketDays: 7
  consul:monitoring:
    namespace: monitoring
    labels:
      release: kube-prometheus-stack
  # Maintenance window for scheduled renewals (docs/operations/maintenance.md).
  consul:maintenance:
    timeZone: Asia/Shanghai
