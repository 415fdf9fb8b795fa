import { parseUrn } from "../lib/util/urn";

/** Least to most severe. An unrecognized operation, such as one from a newer CLI, counts as the most severe. */
export const operationsBySeverity = ["create", "update", "delete", "replace", "unknown"] as const;

export type Operation = (typeof operationsBySeverity)[number];
export type StatefulKind = "server" | "namespace" | "disk" | "key" | "backup";

/** The planned change to one resource. */
export interface Change {
  readonly urn: string;
  readonly type: string;
  readonly name: string;
  readonly op: Operation;
  /** Names of the properties that cause the change. Values are omitted because they may be secret. */
  readonly changedProperties: readonly string[];
  /** The kind of stateful resource that the change destroys, if any. */
  readonly destroys?: StatefulKind;
  /** Set if an instance gets another image. Pulumi shows that as an update. */
  readonly replacesSystemDisk?: true;
}

/** Whether the change deletes the ACL token of an application or an add-on. Such a token counts as a key. */
export function isTokenRemoval({ urn, op }: Change): boolean {
  const { qualifiedType } = parseUrn(urn);
  return (
    op === "delete" && qualifiedType.endsWith("consul:index:AccessTokens$random:index/randomPassword:RandomPassword")
  );
}
