// The warnings and errors of a preview that belong in its comment (docs/contributing/assumptions/pipelines.md).

import { redactLines } from "../lib/util/redact";
import { parseUrn } from "../lib/util/urn";
import { splitFileWarnings } from "./contents";

interface PreviewDigest {
  readonly diagnostics?: readonly Diagnostic[] | null;
}

interface Diagnostic {
  readonly urn?: string;
  readonly severity?: string;
  readonly message: string;
}

/** The engine's warning about the runner's installation. */
const pluginWarning = /^using pulumi-\S+ from \$PATH/;

/** Errors that follow from another one. */
const consequence = /^(preview failed|stopping after an error|an unhandled error occurred: Program exited.*)$/;

const stackFrame = /^\s+at .*:\d+/m;
const hookFailure = /^(?:Preview failed: )?\w+ hook "[^"]*" failed: /;
const protectedResource =
  /^(?:Preview failed: )?(?:unable to replace )?resource "[^"]*"\s+(cannot be deleted|as it is currently)/;

/** What `redactLines` leaves: the login and the query of a URL, and long hex or base64 strings. */
const secretPatterns: readonly RegExp[] = [
  /(?<=:\/\/)[^\s/]+(?=@)/g,
  /(?<=:\/\/[^\s?]+\?)[^\s"']+/g,
  /\b[0-9a-f]{32,}\b/gi,
  /(?<![A-Za-z0-9+/])(?=[\w+/]*\d)(?=[\w+/]*[A-Z])(?=[\w+/]*[a-z])[A-Za-z0-9+/]{40,}=*/g,
];

function listMessages(digest: unknown, severity: "warning" | "error"): Diagnostic[] {
  return ((digest as PreviewDigest).diagnostics ?? [])
    .filter((diagnostic) => diagnostic.severity === severity)
    .map(({ urn, message }) => ({ urn, message: message.replace(/^(warning|error): /, "").trimEnd() }));
}

/** A message about a provider's resource comes from that provider, unless it is a hook's error. */
function isFromProvider({ urn = "" }: Diagnostic): boolean {
  const { type } = parseUrn(urn);
  return type !== "" && !/^(consul:|pulumi:pulumi:Stack$)/.test(type);
}

/** The program's warnings. */
export function listWarnings(digest: unknown): string[] {
  const warnings = listMessages(digest, "warning")
    .filter((warning) => !isFromProvider(warning))
    .flatMap(({ message }) => splitFileWarnings(message))
    .filter((message) => !pluginWarning.test(message));
  return [...new Set(warnings)];
}

/** The errors with which the program rejects a change. A provider's error or an exception may quote any value. */
export function listErrors(digest: unknown): string[] {
  return [...new Set(listMessages(digest, "error").map(describeError))].filter((message) => !consequence.test(message));
}

function describeError(error: Diagnostic): string {
  const { urn = "", message } = error;

  if (stackFrame.test(message)) return "the program threw an exception. The job's log has it";
  if (hookFailure.test(message)) return message.replace(hookFailure, "");
  if (protectedResource.test(message)) return message.replace(/^Preview failed: /, "").replace(/\n/g, " ");
  if (isFromProvider(error)) return `${parseUrn(urn).name} has an error. The job's log has it`;

  // A mistyped key can hold a secret that nothing marks as one. The pull request's diff shows the values.
  return /^\d+ invalid settings?;/.test(message) ? message.replace(/: .* - /g, ": ") : message;
}

/**
 * Returns one line for each violation of a mandatory policy, with its name, the resource and the reason.
 * @param output of `pulumi preview` without `--json`
 */
export function listPolicyViolations(output: string): string[] {
  const violations = output.matchAll(/^( *)(?:- )?\[mandatory\](?: +\[[^\]]*\])? +(.*(?:\n\1 +\S.*)*)/gm);
  return [...violations].map(([, , text = ""]) => text.replace(/\s+/g, " ").trim());
}

/** Removes known secrets, and anything that looks like one. Pulumi has already masked the stack's encrypted values. */
export function redactMessages(messages: readonly string[], knownSecrets: readonly string[]): string[] {
  return redactLines(messages, knownSecrets).map((message) =>
    secretPatterns.reduce((text, pattern) => text.replace(pattern, "[secret]"), message),
  );
}
