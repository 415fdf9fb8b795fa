# yaml-language-server: $schema=settings/stack-file.schema.json
# Staging counterpart of prod-servers, with smaller instances and disks and no deletion protection.
config:
  alicloud:region: cn-hangzhou
  consul:environment: staging
  consul:version: 2.1.1
  consul:datacenter: aly-consul-pair
  # HashiCorp's release site is slow or unreachable from mainland China. `npm run mirror` copies Consul to your bucket
  # and prints the checksum (docs/operations/mainland-china.md). In other regions, remove the next two settings.
  consul:downloadMirror: https://example-consul-mirror.oss-cn-hangzhou-internal.aliyuncs.com/consul
  consul:downloadSha256: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  consul:servers:
    platform: ecs
    vpcId: vpc-bp1example000000000p
    imageId: ubuntu_24_04_x64_20G_alibase_20260615.vhd
    instanceType: ecs.c7.large
    nodes:
      - name: consul-1
        zone: cn-hangzhou-h
        vswitchId: vsw-bp1example00000000ph
        vswitchCidr: 10.17.190.0/27
        address: 10.17.190.28
      - name: consul-2
        zone: cn-hangzhou-i
        vswitchId: vsw-bp1example00000000pi
        vswitchCidr: 10.17.190.32/27
        address: 10.17.190.40
      - name: consul-3
        zone: cn-hangzhou-j
        vswitchId: vsw-bp1example00000000pj
        vswitchCidr: 10.17.190.64/27
        address: 10.17.190.70
    systemDisk:
      size: 20
    dataDisk:
      size: 20
    allowedCidrs:
      nodes: [10.17.0.0/16]
      # Includes the Kubernetes nodes, because Prometheus calls the API from there.
      api: [10.17.0.0/16]
    nodeSecurityGroupId: sg-bp1example00000000pn
    ui: true
    tags:
      team: platform
  consul:backups:
    keep: 8
    bucket: example-consul-staging-pair
    prefix: staging-servers/
    bucketDays: 7
  # Maintenance window for scheduled renewals (docs/operations/maintenance.md).
  consul:maintenance:
    timeZone: Asia/Shanghai
