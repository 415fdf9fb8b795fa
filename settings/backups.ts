import { z } from "zod";
import { bytes } from "./kubernetes-values";
import { rule } from "./validation";
import { integer, text } from "./values";

/** Extracts the ACK cluster ID from an OIDC provider ARN. Undefined if ACK did not create the provider. */
export function parseRrsaClusterId(providerArn: string): string | undefined {
  return /\/ack-rrsa-(\w+)$/.exec(providerArn)?.[1];
}

const rrsa = z
  .strictObject({
    providerArn: text(
      "the ARN of the cluster's RAM OIDC provider (acs:ram::<account>:oidc-provider/ack-rrsa-<cluster id>)",
      /^acs:ram::\d+:oidc-provider\/[\w.-]+$/,
    ).describe("ARN of the RAM OIDC provider that ACK created for the cluster."),
    issuerUrl: text("the HTTPS URL of the cluster's OIDC issuer", /^https:\/\/[\w.-]+(\/[\w.-]+)*$/).describe(
      "URL of the cluster's OIDC issuer. ACK shows it next to the provider ARN.",
    ),
  })
  .check(
    rule(({ providerArn, issuerUrl }, report) => {
      const clusterId = parseRrsaClusterId(providerArn);
      if (clusterId === undefined || issuerUrl.endsWith(`/${clusterId}`)) return;
      report(["issuerUrl"], `must belong to the same cluster as providerArn and end with /${clusterId}`);
    }),
  );

export const backups = z.strictObject({
  everyHours: z
    .literal([1, 2, 3, 4, 6, 8, 12, 24], { error: "must be one of 1, 2, 3, 4, 6, 8, 12, 24 (hours)" })
    .default(6)
    .describe("Interval between snapshots in hours, starting at midnight UTC."),
  keep: integer(1, 1000)
    .default(28)
    .describe("Number of snapshots to retain on each server's data disk, or on the CronJob's volume."),
  bucket: text(
    "a globally unique name for a new OSS bucket: 3 to 63 lowercase letters, digits and hyphens",
    /^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$/,
  )
    .optional()
    .describe("Name of an OSS bucket to create for snapshot copies. The bucket is private, encrypted and versioned."),
  prefix: text("a path that ends with a slash, such as consul/", /^([A-Za-z0-9_.-]+\/)+$/)
    .default("consul/")
    .describe("Object key prefix in the bucket, ending with a slash. Snapshot uploads are restricted to this prefix."),
  bucketDays: integer(1, 3650, "days").default(90).describe("Number of days to retain a snapshot in the bucket."),
  rrsa: rrsa
    .optional()
    .describe(
      "Lets the snapshot pod assume a RAM role. Required for `backups.bucket` if the servers run on Kubernetes. RRSA must be enabled on the cluster.",
    ),
  volumeSize: bytes("20Gi")
    .prefault("20Gi")
    .describe("Size of the snapshot CronJob's volume. Applies only if the servers run on Kubernetes."),
});
