// `status --access`: who may read or write a key, or the keys under a prefix.

import { AccessAudit, auditAccess, PathAccess, TokenAccess } from "../../../lib/tokens/audit";
import { escapeControlCharacters } from "../../../lib/util/escape";
import { formatNames } from "../../../lib/util/names";
import { Deployment, openServersDeployment } from "../../deployment/deployment";
import { formatOutput, formatTable, showProgress } from "../../framework/output";
import type { Report } from "../../report/define-report";
import { formatAge, formatCount } from "../../snapshots/format";

/** @throws if the tokens cannot be read */
export async function reportAccess(deployment: Deployment, key: string, now = () => new Date()): Promise<Report> {
  if (key.startsWith("/")) throw new Error("no key starts with a slash. Omit the leading one");

  const { consul } = await openServersDeployment(deployment);
  const audit = await auditAccess(consul.send, key, (activity) => showProgress(activity, true));
  showProgress("", true);

  return {
    findings: audit.problems.map((message) => ({ message, status: "fail" })),
    json: { ok: audit.problems.length === 0, stack: deployment.name, key, ...audit },
    formatText: () => formatOutput(formatAudit(key, audit, now()).map((line) => escapeControlCharacters(line, ""))),
  };
}

function formatAudit(key: string, { tokens, unusedLogins, problems }: AccessAudit, now: Date): string[] {
  const shown = tokens.filter(({ read, write, createsTokens }) => read !== "no" || write !== "no" || createsTokens);
  const [header = "", ...rows] = formatTable([
    ["ACCESSOR ID", "READ", "WRITE", "CREATES TOKENS", "AGE", "EXPIRES", "OWNER"],
    ...shown.map((token) => formatRow(token, now)),
  ]);
  const unused = `Not checked, because no token of these logins exists now: ${formatNames(unusedLogins)}`;

  return [
    `${shown.length} of ${formatCount(tokens.length, "token")} can read or write ${JSON.stringify(key)}, or create a token that can.`,
    "",
    header,
    ...shown.flatMap((token, i) => [rows[i] ?? "", ...formatPaths(token)]),
    ...(unusedLogins.length > 0 ? ["", unused] : []),
    ...problems.flatMap((problem) => ["", `Error: ${problem}`]),
  ];
}

function formatRow(
  { accessorId, read, write, createsTokens, created, expires, owner }: TokenAccess,
  now: Date,
): string[] {
  const expiry = expires === null ? "never" : `in ${formatAge(now, expires)}`;
  return [accessorId, read, write, createsTokens ? "yes" : "no", formatAge(created, now), expiry, owner];
}

function formatPaths({ read, write, paths }: TokenAccess): string[] {
  const formatPath = ({ path, isPrefix, ...allowed }: PathAccess): string => {
    const level = (["read", "write"] as const).filter((access) => allowed[access]).join(" and ");
    return `  ${path}${isPrefix ? "*" : ""}: ${level || "none"}`;
  };
  return read === "partly" || write === "partly" ? paths.map(formatPath) : [];
}
