// Whether `pulumi up` can create the snapshot bucket and its replica. See "Creating and deleting a bucket" in
// docs/contributing/assumptions/cloud.md.

import { AccessDeniedError } from "../../../../lib/alicloud/errors";
import { Bucket, BucketLocation } from "../../../deployment/bucket";
import { fail, Finding, ok, warn } from "../../../report/finding";
import { CloudCheck, Context, requireSettings } from "../context";
import { attemptEach } from "../findings";
import { getOssErrorCode, openBucket } from "../oss";
import { listBucketsInPolicies } from "./backup-names";

interface PlannedBucket extends BucketLocation {
  readonly setting: string;
}

/** What OSS returns for a bucket that exists, but is in another account or region. */
const foreignBucketCodes = ["AccessDenied", "BucketNotBelongTo", "PermanentRedirect"];

export const bucketCheck: CloudCheck = {
  id: "bucket",
  blocks: ["backups"],
  applies: ({ backups }) => backups?.bucket !== undefined,
  run: checkBuckets,
};

async function checkBuckets(context: Context): Promise<Finding[]> {
  requireSettings(context, "backups.bucket", "backups.replica");
  const { bucket = "", replica } = context.settings.backups ?? {};

  const planned: PlannedBucket[] = [{ setting: "backups.bucket", name: bucket, region: context.api.region }];
  if (replica) planned.push({ setting: "backups.replica.bucket", name: replica.bucket, region: replica.region });

  try {
    const owned = await openBucket(context.cloud, { name: bucket }).listAccountBuckets();
    const names = await attemptEach(planned, (one) => checkName(context, one, owned));
    return names.includes(disabled) ? [disabled] : [checkActivation(owned), ...names];
  } catch (error) {
    const code = getOssErrorCode(error);
    if (code === "UserDisable") return [disabled];
    throw code === "AccessDenied" ? new AccessDeniedError("oss:ListBuckets", code) : error;
  }
}

const disabled = fail(
  "OSS is not activated for this account, or is suspended (UserDisable)",
  "Activate OSS in its console, and pay any overdue bill.",
);

/** OSS is only known to reject the creation of a bucket, so a successful read does not prove that it is activated. */
function checkActivation(owned: readonly BucketLocation[]): Finding {
  if (owned.length > 0) return ok("OSS is activated");

  return warn(
    "the account has no bucket yet, so OSS may not be activated",
    "Open the OSS console, and activate OSS if it asks you to. Otherwise `pulumi up` fails with UserDisable.",
  );
}

async function checkName(context: Context, planned: PlannedBucket, owned: readonly BucketLocation[]): Promise<Finding> {
  const { name, region, setting } = planned;
  const rename = `Bucket names are unique across all accounts and regions. Set consul:${setting} to a new name.`;

  const existing = owned.find((bucket) => bucket.name === name);
  if (existing === undefined) return checkUnownedName(openBucket(context.cloud, planned), name, rename);
  if (existing.region !== region) return fail(`this account has the bucket ${name} in ${existing.region}`, rename);
  if ((await listBucketsInPolicies(context)).includes(name)) return ok(`the bucket ${name} exists`);

  return warn(
    `this account already has the bucket ${name}, and no RAM policy of this stack names it`,
    `Unless this stack has created it, \`pulumi up\` fails. Set consul:${setting} to a new name.`,
  );
}

async function checkUnownedName(bucket: Bucket, name: string, fix: string): Promise<Finding> {
  try {
    await bucket.readAcl();
  } catch (error) {
    const code = getOssErrorCode(error);
    if (code === "NoSuchBucket") return ok(`the name ${name} is free`);
    if (code === "UserDisable") return disabled;
    if (!foreignBucketCodes.includes(code)) throw error;
  }
  return fail(`another account has the bucket ${name}`, fix);
}
