import { formatDocsPath } from "../../util/hints";

/**
 * Returns the values that without-token.sh printed with this label, with JSON escapes decoded. `output` may also
 * contain lines from other scripts.
 * @param label "without-token" for a service that has no ACL token, "abandoned" for an orphaned instance
 */
export function parseLabeledLines(label: "without-token" | "abandoned", output: string): string[] {
  const lines = output.matchAll(new RegExp(`^${label} (.+)$`, "gm"));
  return [...lines].map(([, escaped = ""]) => JSON.parse(`"${escaped}"`) as string);
}

/** The warning, during a migration, about services whose requests Consul will deny once the migration ends. */
export function formatMissingTokenWarning(services: readonly string[]): string {
  return (
    `services without an ACL token: ${services.join(", ")}. Add each to consul:apps, in an application's ` +
    "`services`, before you remove consul:migration. After that, Consul denies their registrations and check updates, " +
    `and their instances drop out of service discovery (${formatDocsPath("operations/migration.md")})`
  );
}
