# yaml-language-server: $schema=settings/stack-file.schema.json
# Everything in one Kubernetes cluster: three server pods, an agent on every node, and the UI behind an Ingress.
config:
  # Region of the cluster and the bucket. In mainland China, also set imageRegistry as in Pulumi.staging.yaml.
  alicloud:region: ap-southeast-1
  consul:environment: dev
  consul:version: 2.1.1
  consul:logLevel: debug
  consul:cluster:
    context: dev
  consul:servers:
    platform: kubernetes
    ui:
      ingress:
        host: consul.dev.example.com
        tlsSecret: consul-dev-tls
        sourceRanges: [10.20.0.0/16]
  consul:agents:
    # Keeps HTTP lookups working while an agent is down (docs/reference/cache.md).
    cache: { enabled: true }
    # Takes dead and terminating pods out of discovery (docs/reference/controller.md).
    controller: { enabled: true }
  # Requires RRSA on the cluster. ACK shows both rrsa values after you enable it (docs/operations/snapshots.md).
  consul:backups:
    keep: 8
    bucket: example-consul-dev
    prefix: dev/
    bucketDays: 7
    rrsa:
      providerArn: acs:ram::1234567890123456:oidc-provider/ack-rrsa-c3333333333333333333333333333333
      issuerUrl: https://oidc-ack-ap-southeast-1.oss-ap-southeast-1.aliyuncs.com/c3333333333333333333333333333333
  # Maintenance window for scheduled renewals (docs/operations/maintenance.md).
  consul:maintenance:
    timeZone: Asia/Shanghai
