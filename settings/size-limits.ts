// The two limits on the size of a stack: docs/operations/sizing.md#stack-size.

import { buildAppRules, buildGrantObjects, listAppServices, StackName } from "../lib/consul/acl/applications";
import { buildLoginObjects } from "../lib/consul/acl/logins";
import { formatTokenUuid } from "../lib/consul/config/secrets";
import { formatDocsPath } from "../lib/util/hints";
import { revokesPreviousToken } from "./apps";
import type { Settings } from "./schema";

export interface LimitedSize {
  /** With its verb. */
  readonly subject: string;
  readonly bytes: number;
  readonly maxBytes: number;
  /** Completes "the 10 KiB that". */
  readonly limit: string;
}

const warningShare = 0.8;

const sizeHint = `Give each team one entry in consul:apps, with a prefix of services and keys (${formatDocsPath("operations/sizing.md#stack-size")})`;

/**
 * The Secret of the Job that applies the ACL objects. This leaves out a few KB for add-ons and the auth method's
 * credentials, so it never rejects a stack that Kubernetes accepts.
 */
export function measureAclSecret({ cluster, apps = [], logins }: Settings, stackName: StackName): LimitedSize {
  const token = formatTokenUuid("0".repeat(32));
  const grants = apps.map((app) => ({
    name: app.name,
    rules: buildAppRules({ ...app, services: listAppServices(app) }),
    secrets: app.tokenGeneration > 1 && !revokesPreviousToken(app) ? [token, token] : [token],
  }));
  const objects = [
    ...buildGrantObjects(stackName, grants),
    ...buildLoginObjects(stackName, logins?.namespaces ?? [], { apiServer: "", caCertificate: "", token: "" }),
  ];

  return {
    subject: "the ACL objects of consul:apps and consul:logins need",
    bytes: cluster === undefined ? 0 : Buffer.byteLength(objects.map(({ content }) => content).join("")),
    maxBytes: 1 << 20,
    limit: "fit into a Kubernetes Secret",
  };
}

/** The variable in which Pulumi passes the config to a program. If it is too long, the program does not start. */
export function measureConfig(config: Readonly<Record<string, string>>): LimitedSize {
  return {
    subject: "the stack's config needs",
    bytes: Buffer.byteLength(`PULUMI_CONFIG=${JSON.stringify(config)}\0`),
    maxBytes: 128 << 10,
    limit: "Pulumi can pass to a program on Linux",
  };
}

/** Adds the cause to Pulumi's error for a config that is over the limit. Returns any other error as it is. */
export function explainLongConfig(error: string): string {
  if (!error.includes("argument list too long")) return error;
  return `${error}. The stack's config is larger than Pulumi can pass to a program. ${sizeHint}`;
}

/** @throws if the size is over its limit */
export function checkSize(size: LimitedSize): void {
  if (size.bytes > size.maxBytes) throw new Error(describeSize(size));
}

export function listSizeWarnings(sizes: readonly LimitedSize[]): string[] {
  return sizes.filter(({ bytes, maxBytes }) => bytes >= warningShare * maxBytes).map(describeSize);
}

function describeSize({ subject, bytes, maxBytes, limit }: LimitedSize): string {
  const comparison = bytes > maxBytes ? ", more than" : " of";
  return `${subject} ${Math.ceil(bytes / 1024)} KiB${comparison} the ${maxBytes / 1024} KiB that ${limit}. ${sizeHint}`;
}
