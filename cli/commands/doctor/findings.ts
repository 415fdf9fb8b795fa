import {
  AccessDeniedError,
  ApiError,
  CredentialsError,
  credentialsFix,
  riskControlCode,
  riskControlFix,
} from "../../../lib/alicloud/errors";
import { formatDocsPath } from "../../../lib/util/hints";
import { Check, Finding, unknown } from "../../report/finding";

/** A check cannot continue, because of a problem that another check reports. */
export class BlockedError extends Error {
  constructor(
    reason: string,
    readonly fix: string,
  ) {
    super(reason);
  }
}

export function createBlockedError(checkId: string, reason = `the ${checkId} check failed`): BlockedError {
  return new BlockedError(reason, `Fix what the ${checkId} check reports, then run doctor again.`);
}

/** Runs a part of a check. If it throws, its result is unknown, and the other parts still report theirs. */
export async function attempt(work: () => Promise<Finding | Finding[]> | Finding | Finding[]): Promise<Finding[]> {
  try {
    return [await work()].flat();
  } catch (error) {
    return [describeError(error)];
  }
}

export async function attemptEach<Item>(
  items: readonly Item[],
  work: (item: Item) => Promise<Finding | Finding[]> | Finding | Finding[],
): Promise<Finding[]> {
  const findings = await Promise.all(items.map((item) => attempt(() => work(item))));
  return findings.flat();
}

/** For what a deployment does not need from this machine or its credentials, so that a pipeline without it passes. */
export function tolerateUnknown<T extends Finding>(finding: T): T {
  return finding.status === "unknown" ? { ...finding, advisory: true } : finding;
}

function describeError(error: unknown): Finding {
  if (error instanceof BlockedError) return unknown(`not checked: ${error.message}`, error.fix);
  if (error instanceof CredentialsError) {
    return unknown(`not checked: no valid Alibaba Cloud credentials: ${error.reason}`, `${credentialsFix}.`);
  }

  // Errors that add context keep the original one as their cause.
  const denied = [error, (error as Error).cause].find((candidate) => candidate instanceof AccessDeniedError);
  if (denied) {
    const { permission } = denied;
    const fix = `Allow ${permission} in a RAM policy of these credentials. See ${formatDocsPath("reference/permissions.md#ram")}.`;
    return { ...unknown(`not checked: the credentials lack ${permission}`, fix), permission };
  }

  // Request IDs differ, and would make one outage look like many problems.
  const message = (error as Error).message.replace(/, request ID [\w-]+/, "");
  if (error instanceof ApiError && error.code === riskControlCode) {
    return unknown(`not checked: ${message}`, `${riskControlFix}.`);
  }
  if (error instanceof ApiError && error.statusCode !== undefined) {
    return unknown(`not checked: ${message}`, `Look up ${error.code} in the API's error codes, then run doctor again.`);
  }
  return unknown(`not checked: ${message}`, "Check the network, HTTPS_PROXY and the endpoints, then run doctor again.");
}

/** Returns each distinct problem or, if there is none, one line with everything that was verified. */
function summarize(findings: readonly Finding[]): Finding[] {
  const distinct = [...new Map(findings.map((finding) => [finding.message, finding])).values()];
  const problems = distinct.filter(({ status }) => status !== "ok");
  if (problems.length > 0 || distinct.length === 0) return problems;

  return [{ status: "ok", message: distinct.map(({ message }) => message).join("; ") }];
}

export function withId(id: string, findings: readonly Finding[]): Check[] {
  return summarize(findings).map((finding) => ({ id, ...finding }));
}

/** Reports each of these checks as unknown. */
export function reportBlocked(ids: readonly string[], error: unknown): Check[] {
  return ids.map((id) => ({ id, ...describeError(error) }));
}
