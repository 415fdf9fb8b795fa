import { Bucket, BucketArgs } from "@pulumi/alicloud/oss/bucket";
import { BucketPublicAccessBlock } from "@pulumi/alicloud/oss/bucketPublicAccessBlock";
import * as pulumi from "@pulumi/pulumi";
import { BackupsSettings } from "../../settings";

export interface PrivateBucket {
  readonly resource: Bucket;
  /** OSS rejects concurrent changes to a bucket, so any other change must depend on this. */
  readonly accessBlock: pulumi.Resource;
}

/**
 * Creates a private, encrypted and versioned bucket. Expiry after `bucketDays` only hides a snapshot behind a delete
 * marker. OSS deletes the data `noncurrentDays` later.
 */
export function createPrivateBucket(
  name: string,
  { prefix, bucketDays, noncurrentDays = bucketDays }: BackupsSettings,
  args: Pick<BucketArgs, "bucket" | "redundancyType" | "tags" | "transferAcceleration">,
  { protect, ...opts }: pulumi.CustomResourceOptions,
): PrivateBucket {
  const bucket = new Bucket(
    name,
    {
      ...args,
      storageClass: "Standard",
      // With keys that OSS manages, replication needs no KMS key or permission.
      serverSideEncryptionRule: { sseAlgorithm: "AES256" },
      // A compromised instance or pod can overwrite a snapshot, but cannot delete its earlier versions.
      versioning: { status: "Enabled" },
      lifecycleRules: [
        {
          id: "snapshots",
          enabled: true,
          prefix,
          expirations: [{ days: bucketDays }],
          noncurrentVersionExpirations: [{ days: noncurrentDays }],
          abortMultipartUploads: [{ days: 1 }],
        },
      ],
    },
    // The provider would replace the bucket if its redundancy differs, as after a conversion in the console.
    { ...opts, protect, ignoreChanges: ["redundancyType"] },
  );

  // Buckets are private by default. This prevents anyone from making it public later. The block ends with its
  // bucket. Deleting it first would leave the snapshots without it, because OSS does not delete a bucket with objects.
  const accessBlock = new BucketPublicAccessBlock(
    `${name}-private`,
    { bucket: bucket.bucket, blockPublicAccess: true },
    { ...opts, retainOnDelete: true },
  );
  return { resource: bucket, accessBlock };
}
