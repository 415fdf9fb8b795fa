import { Bucket } from "@pulumi/alicloud/oss/bucket";
import { BucketPublicAccessBlock } from "@pulumi/alicloud/oss/bucketPublicAccessBlock";
import { Policy } from "@pulumi/alicloud/ram/policy";
import { Role } from "@pulumi/alicloud/ram/role";
import { RolePolicyAttachment } from "@pulumi/alicloud/ram/rolePolicyAttachment";
import * as pulumi from "@pulumi/pulumi";
import { stableJson } from "../../lib/consul/node";
import { Settings } from "../../settings";
import { Scope } from "../scope";

/** The audience that a service account token needs for STS to exchange it for credentials. */
export const stsAudience = "sts.aliyuncs.com";

/** The service account of the snapshot pod. The RAM role's trust policy refers to this name. */
export const snapshotServiceAccount = "consul-snapshot";

export interface RrsaTrustStatement {
  readonly Action: string;
  readonly Effect: string;
  readonly Principal: { readonly Federated: string[] };
  readonly Condition: { readonly StringEquals: Record<"oidc:aud" | "oidc:iss" | "oidc:sub", string> };
}

/** A trust policy statement that lets a service account assume a role with RRSA (RAM Roles for Service Accounts). */
export function buildRrsaTrustStatement(
  { providerArn, issuerUrl }: { readonly providerArn: string; readonly issuerUrl: string },
  account: { readonly namespace: string; readonly name: string },
): RrsaTrustStatement {
  return {
    Action: "sts:AssumeRole",
    Effect: "Allow",
    Principal: { Federated: [providerArn] },
    Condition: {
      StringEquals: {
        "oidc:aud": stsAudience,
        "oidc:iss": issuerUrl,
        "oidc:sub": `system:serviceaccount:${account.namespace}:${account.name}`,
      },
    },
  };
}

/** The RAM role that may upload snapshots to the bucket. */
export interface BackupBucket {
  readonly roleName: pulumi.Input<string>;
  /** Undefined if the settings name an existing role. */
  readonly roleArn: pulumi.Output<string> | undefined;
}

/**
 * Creates an OSS bucket for snapshots, and a RAM role whose only permission is to upload objects under one prefix.
 * Returns undefined if no bucket is configured.
 */
export function createBackupBucket(settings: Settings, scope: Scope): BackupBucket | undefined {
  const { backups, protect } = settings;
  if (backups?.bucket === undefined) return undefined;

  const name = `${scope.name}-backups`;
  const parent = new pulumi.ComponentResource("consul:index:BackupBucket", name, {}, scope.opts);
  const { prefix, bucketDays: days } = backups;
  const uploader = describeUploader(settings);

  const bucket = new Bucket(
    name,
    {
      bucket: backups.bucket,
      storageClass: "Standard",
      serverSideEncryptionRule: { sseAlgorithm: "AES256" },
      // A compromised instance or pod can overwrite a snapshot, but cannot delete its earlier versions.
      versioning: { status: "Enabled" },
      lifecycleRules: [
        {
          id: "snapshots",
          enabled: true,
          prefix,
          expirations: [{ days }],
          noncurrentVersionExpirations: [{ days }],
          abortMultipartUploads: [{ days: 1 }],
        },
      ],
      tags: uploader.bucketTags,
    },
    { parent, protect },
  );
  // Buckets are private by default. This prevents anyone from making it public later.
  new BucketPublicAccessBlock(`${name}-private`, { bucket: bucket.bucket, blockPublicAccess: true }, { parent });

  return grantUpload(name, uploader, `acs:oss:*:*:${backups.bucket}/${prefix}*`, parent);
}

/** Creates the role if needed, and attaches a policy that allows uploads to the given objects. */
function grantUpload(name: string, uploader: Uploader, objectsArn: string, parent: pulumi.Resource): BackupBucket {
  const { newRole } = uploader;
  const role = newRole && new Role(`${name}-role`, { roleName: uploader.roleName, ...newRole }, { parent });
  const roleName = role?.roleName ?? uploader.roleName;

  const policy = new Policy(
    `${name}-put`,
    {
      policyName: uploader.policyName,
      description: "Put snapshots of Consul, no more: not even read them",
      // RAM keeps five versions of a policy and rejects a sixth.
      rotateStrategy: "DeleteOldestNonDefaultVersionWhenLimitExceeded",
      policyDocument: renderPolicyDocument({ Action: ["oss:PutObject"], Effect: "Allow", Resource: [objectsArn] }),
    },
    { parent },
  );
  new RolePolicyAttachment(
    `${name}-put-attachment`,
    { policyName: policy.policyName, policyType: "Custom", roleName },
    { parent },
  );

  return { roleName, roleArn: role?.arn };
}

/** The RAM identity that uploads snapshots: the ECS servers or the snapshot pod. */
interface Uploader {
  readonly policyName: string;
  readonly roleName: string;
  /** Undefined if the role already exists. */
  readonly newRole: { readonly description: string; readonly assumeRolePolicyDocument: string } | undefined;
  readonly bucketTags: Readonly<Record<string, string>>;
}

/** Instances and pods use different RAM names, because both exist while servers migrate from Kubernetes to ECS. */
function describeUploader({ backups, cluster, datacenter, servers }: Settings): Uploader {
  if (servers?.platform === "ecs") {
    const trustStatement = { Action: "sts:AssumeRole", Effect: "Allow", Principal: { Service: ["ecs.aliyuncs.com"] } };
    const instanceRole = {
      description: "Consul servers: put snapshots into their bucket",
      assumeRolePolicyDocument: renderPolicyDocument(trustStatement),
    };
    return {
      policyName: `consul-${datacenter}-snapshots`,
      roleName: servers.roleName ?? `consul-${datacenter}-servers`,
      newRole: servers.roleName === undefined ? instanceRole : undefined,
      bucketTags: servers.tags,
    };
  }

  if (!cluster || !backups?.rrsa) {
    throw new Error("consul:backups.bucket: servers in Kubernetes also need consul:cluster and consul:backups.rrsa");
  }

  const name = `consul-${datacenter}-snapshot-pod`;
  const account = { namespace: cluster.namespace, name: snapshotServiceAccount };
  return {
    policyName: name,
    roleName: name,
    newRole: {
      description: "The pod that takes snapshots of Consul: put them into their bucket",
      assumeRolePolicyDocument: renderPolicyDocument(buildRrsaTrustStatement(backups.rrsa, account)),
    },
    bucketTags: {},
  };
}

/** Renders a RAM policy document with a single statement. */
function renderPolicyDocument(statement: object): string {
  return stableJson({ Version: "1", Statement: [statement] });
}
