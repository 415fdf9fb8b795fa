# yaml-language-server: $schema=settings/stack-file.schema.json
# Written by `init`. All settings are in docs/reference/settings.md.
config:
  alicloud:region: ap-southeast-5
  # prod protects the instances, the disks and the CA key from `pulumi destroy`.
  consul:environment: prod
  consul:version: 2.1.1
  consul:datacenter: init-prod
  consul:servers:
    platform: ecs
    vpcId: vpc-bp1k7q2m9x4c8v5n3z6w1
    # Pinned, so that a newly published image does not affect the servers.
    imageId: ubuntu_24_04_x64_20G_alibase_20260810.vhd
    instanceType: ecs.g7.large
    nodes:
      - name: consul-1
        zone: ap-southeast-5a
        vswitchId: vsw-bp1f6g9h2j5k8l1q4w7ea
        vswitchCidr: 10.16.0.0/24
        address: 10.16.0.252
      - name: consul-2
        zone: ap-southeast-5b
        vswitchId: vsw-bp1f6g9h2j5k8l1q4w7eb
        vswitchCidr: 10.16.1.0/24
        address: 10.16.1.252
      - name: consul-3
        zone: ap-southeast-5c
        vswitchId: vsw-bp1f6g9h2j5k8l1q4w7ec
        vswitchCidr: 10.16.2.0/24
        address: 10.16.2.252
    allowedCidrs:
      # The vSwitches of the node pools. If you add one to a node pool, add it here too.
      nodes: [10.16.0.0/24, 10.16.1.0/24, 10.16.2.0/24]
      # For Prometheus to scrape the servers, add the pods to `api`: [172.20.0.0/16]
    # The stack adds rules to this group of the nodes, to allow gossip from the servers.
    nodeSecurityGroupId: sg-bp1d4h8j2l6p0s3u7y9a
  # The ACK cluster platform.
  consul:cluster:
    ackClusterId: c7f3a9e1b5d24c68a0e4f2b6d8c1a3e57
  # One agent on every node.
  consul:agents:
    # Keeps HTTP lookups working while an agent is down (docs/reference/cache.md).
    cache:
      enabled: true
    # Takes dead and terminating pods out of discovery (docs/reference/controller.md).
    controller:
      enabled: true
  # Applications on Spring Cloud Consul before 4.0 need http-check, here or in their consul:apps entry.
  # See docs/reference/spring.md.
  consul:springDiscovery: heartbeat
  # Snapshots on the servers' disks, and in a bucket that the stack creates.
  consul:backups:
    everyHours: 1
    keep: 48
    bucket: consul-snapshots-init-prod-b73d4538f6
    redundancy: ZRS
    bucketDays: 30
    noncurrentDays: 7
    ramPrefix: consul-init-prod-ap-southeast-5
  # When a scheduled pipeline may renew certificates and check for drift.
  consul:maintenance:
    days: [tue, wed, thu]
    from: "02:00"
    to: "05:00"
    timeZone: Asia/Jakarta
  # Added by `npm run expected`, which generates this file (hack/generate/init-stack.ts).
  consul:apps:
    - name: orders
      namespace: shop
      preset: spring
  consul:alerts:
    webhookUrl: https://alerts.example/consul
