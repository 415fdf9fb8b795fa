/**
 * - `ok`: verified.
 * - `warn`: works, but deserves attention.
 * - `fail`: does not work or will not, unless someone acts.
 * - `unknown`: not verified, for lack of a permission or because something that it depends on failed.
 */
export type FindingStatus = "ok" | "warn" | "fail" | "unknown";

/** One result of a read-only command. */
export interface Finding {
  readonly status: FindingStatus;
  /** What was found, on one line. */
  readonly message: string;
  /** What to do about it, unless the message says so. */
  readonly fix?: string;
  /** The page of the manual that has the whole procedure, as a path from the project's directory. */
  readonly docs?: string;
  /** The missing permission, if that is why the status is `unknown`. */
  readonly permission?: string;
  /** Set for an `unknown` that does not affect the exit code. */
  readonly advisory?: true;
}

/** A finding of a named check. A check that finds several problems has one for each, with the same ID. */
export interface Check<Id extends string = string> extends Finding {
  /** Stable, in kebab case. The command's page in docs/operations describes each. */
  readonly id: Id;
}

export const ok = (message: string): Finding => ({ status: "ok", message });
export const warn = (message: string, fix: string): Finding => ({ status: "warn", message, fix });
export const fail = (message: string, fix: string): Finding => ({ status: "fail", message, fix });
export const unknown = (message: string, fix: string): Finding => ({ status: "unknown", message, fix });

export function hasFailure(findings: readonly Finding[]): boolean {
  return findings.some(({ status }) => status === "fail");
}

/** Creates failures that share a runbook. Each message has the first step of its fix. */
export function withRunbook(docs: string, messages: readonly string[]): Finding[] {
  return messages.map((message) => ({ status: "fail", message, docs }));
}
