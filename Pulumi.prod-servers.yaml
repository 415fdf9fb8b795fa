# yaml-language-server: $schema=settings/stack-file.schema.json
# Servers only, in a second region. Updating this stack requires no Kubernetes access.
# The agents are in Pulumi.prod-agents.yaml. See docs/operations/two-stacks.md.
config:
  alicloud:region: cn-shanghai
  consul:environment: prod
  consul:version: 2.1.1
  consul:datacenter: aly-consul-sh
  # HashiCorp's release site is slow or unreachable from mainland China. `npm run mirror` copies Consul to your bucket
  # and prints the checksum (docs/operations/mainland-china.md). In other regions, remove the next two settings.
  consul:downloadMirror: https://example-consul-mirror.oss-cn-shanghai-internal.aliyuncs.com/consul
  consul:downloadSha256: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  consul:servers:
    platform: ecs
    vpcId: vpc-uf6example0000000000
    imageId: ubuntu_24_04_x64_20G_alibase_20260615.vhd
    instanceType: ecs.g7.large
    nodes:
      - name: consul-1
        zone: cn-shanghai-l
        vswitchId: vsw-uf6example000000000l
        vswitchCidr: 10.18.190.0/27
        address: 10.18.190.28
      - name: consul-2
        zone: cn-shanghai-m
        vswitchId: vsw-uf6example000000000m
        vswitchCidr: 10.18.190.32/27
        address: 10.18.190.40
      - name: consul-3
        zone: cn-shanghai-n
        vswitchId: vsw-uf6example000000000n
        vswitchCidr: 10.18.190.64/27
        address: 10.18.190.70
    allowedCidrs:
      nodes: [10.18.0.0/16]
      # Includes the Kubernetes nodes, because Prometheus calls the API from there.
      api: [10.18.0.0/16]
    # Security group of the Kubernetes nodes. Rules are added to allow gossip from the servers.
    nodeSecurityGroupId: sg-uf6example000000000n
    # Serves the Consul UI to allowedCidrs.api.
    ui: true
    tags:
      team: platform
  consul:backups:
    bucket: example-consul-prod-sh
    prefix: prod-servers/
  # Maintenance window for scheduled renewals (docs/operations/maintenance.md).
  consul:maintenance:
    timeZone: Asia/Shanghai
