// The schemas of terraform-provider-alicloud, reduced to what our resources set or read. See "The provider's contract"
// in docs/contributing/assumptions/cloud.md.

export type Properties = Readonly<Record<string, unknown>>;

export interface Schema {
  readonly defaults?: Properties;
  /** The values that pass validation, by input. */
  readonly allowed?: Readonly<Record<string, readonly unknown[]>>;
  /** Inputs that force a replacement. */
  readonly forceNew?: readonly string[];
  /** Outputs that may differ from an input that is not set. Removing any other input resets it. */
  readonly computed?: readonly string[];
  /** @param planned the outputs, overlaid with the new inputs */
  readonly listSuppressed?: (planned: Properties) => readonly string[];
  /** The call that can fail after the resource exists. The state then has only the `stored` outputs. */
  readonly lastCreateCall?: { readonly action: string; readonly sets?: string; readonly stored?: readonly string[] };
}

export const instanceType = "alicloud:ecs/instance:Instance";
export const diskType = "alicloud:ecs/ecsDisk:EcsDisk";
export const attachmentType = "alicloud:ecs/ecsDiskAttachment:EcsDiskAttachment";
export const bucketType = "alicloud:oss/bucket:Bucket";
export const roleType = "alicloud:ram/role:Role";

const subscriptionInputs = ["period", "periodUnit", "renewalStatus", "autoRenewPeriod", "includeDataDisks"];

const instanceSchema: Schema = {
  defaults: { periodUnit: "Month", renewalStatus: "Normal", autoRenewPeriod: 1, includeDataDisks: true },
  allowed: {
    period: [1, 2, 3, 4, 5, 6, 7, 8, 9, 12, 24, 36, 48, 60],
    periodUnit: ["Week", "Month"],
    renewalStatus: ["AutoRenewal", "Normal", "NotRenewal"],
    autoRenewPeriod: [1, 2, 3, 6, 12],
  },
  forceNew: ["availabilityZone", "systemDiskCategory", "systemDiskEncrypted", "dedicatedHostId"],
  computed: [
    ...["status", "instanceChargeType", "period", "description", "keyName", "roleName", "resourceGroupId"],
    ...["systemDiskEncrypted", "systemDiskPerformanceLevel", "maintenanceAction", "secondaryPrivateIps", "stoppedMode"],
  ],
  listSuppressed: ({ instanceChargeType, renewalStatus }) => {
    if (instanceChargeType !== "PrePaid") return [...subscriptionInputs, "forceDelete"];
    return renewalStatus === "AutoRenewal" ? ["deletionProtection"] : ["deletionProtection", "autoRenewPeriod"];
  },
};

const schemas: Readonly<Partial<Record<string, Schema>>> = {
  [instanceType]: instanceSchema,
  [diskType]: {
    defaults: { category: "cloud_efficiency" },
    forceNew: ["zoneId", "encrypted", "kmsKeyId"],
    computed: ["encrypted", "kmsKeyId", "performanceLevel", "paymentType", "resourceGroupId"],
    listSuppressed: ({ category }) => (category === "cloud_essd" ? [] : ["performanceLevel"]),
    lastCreateCall: { action: "DescribeDisks" },
  },
  [attachmentType]: { forceNew: ["diskId", "instanceId"] },
  "alicloud:ecs/securityGroup:SecurityGroup": {
    forceNew: ["vpcId"],
    lastCreateCall: { action: "ModifySecurityGroupPolicy", sets: "innerAccessPolicy" },
  },
  "alicloud:ecs/securityGroupRule:SecurityGroupRule": {
    forceNew: ["securityGroupId", "type", "ipProtocol", "policy", "priority", "cidrIp", "portRange", "nicType"],
  },
  "alicloud:ecs/ecsDeploymentSet:EcsDeploymentSet": { forceNew: ["strategy"] },
  [bucketType]: {
    defaults: { storageClass: "Standard", redundancyType: "LRS" },
    forceNew: ["bucket", "storageClass", "redundancyType"],
    lastCreateCall: { action: "PutBucketVersioning", sets: "versioning", stored: ["lifecycleRules", "tags"] },
  },
  "alicloud:oss/bucketPublicAccessBlock:BucketPublicAccessBlock": { forceNew: ["bucket"] },
  "alicloud:oss/bucketReplication:BucketReplication": {
    forceNew: ["bucket", "prefixSet", "action", "destination", "historicalObjectReplication", "syncRole"],
  },
  [roleType]: { forceNew: ["roleName"], computed: ["arn"] },
  "alicloud:ram/policy:Policy": { forceNew: ["policyName"] },
  "alicloud:ram/rolePolicyAttachment:RolePolicyAttachment": { forceNew: ["policyName", "policyType", "roleName"] },
};

/** The examples and the tests' own programs have other types, which any input can update in place. */
export function getSchema(type: string): Schema {
  return schemas[type] ?? {};
}
