// Known faults of Consul releases. Sources are listed in docs/contributing/assumptions/consul.md.

import { formatDocsPath } from "../../util/hints";
import { isNewer, recommendedVersion } from "./releases";

interface Advisory {
  readonly id: string;
  /** The first affected release. Without it, every supported one before the fix counts as affected. */
  readonly since?: string;
  /** The first community release with the fix. */
  readonly fixedIn: string;
  /** Set if a deployment of this project is known to be exposed. */
  readonly effect?: string;
}

/** The worst come first. A warning names the first one that applies. */
const advisories: readonly Advisory[] = [
  { id: "CVE-2026-2808", fixedIn: "1.22.5", effect: "the Kubernetes auth method can read files on a server" },
  { id: "CVE-2026-19113", fixedIn: "2.0.3", effect: "any pod can exhaust its agent's memory without a token" },
  { id: "CVE-2026-87090", fixedIn: "2.0.4", effect: "a token that can write one node can take over another" },
  { id: "CVE-2026-87106", fixedIn: "2.0.4", effect: "any agent can exhaust a server's memory" },
  { id: "CVE-2026-15972", fixedIn: "2.0.3", effect: "gRPC connections can be exhausted without a token" },
  { id: "CVE-2026-19016", since: "1.19.1", fixedIn: "2.0.3", effect: "sessions can be deleted without session:write" },
  { id: "CVE-2026-15970", since: "1.20.1", fixedIn: "2.0.3" },
  { id: "CVE-2026-19012", since: "1.18.0", fixedIn: "2.0.3" },
  { id: "CVE-2026-19014", since: "1.17.0", fixedIn: "2.0.3" },
  { id: "CVE-2026-19017", fixedIn: "2.0.3" },
  { id: "CVE-2026-105626", fixedIn: "2.1.0", effect: "any pod can exhaust its agent's memory without a token" },
  { id: "CVE-2026-105608", since: "2.0.4", fixedIn: "2.1.0" },
  { id: "CVE-2026-105765", since: "1.17.0", fixedIn: "2.1.0" },
  { id: "CVE-2026-115804", fixedIn: "2.1.0" },
  { id: "CVE-2026-135251", fixedIn: "2.1.1" },
  { id: "CVE-2026-135255", since: "1.17.0", fixedIn: "2.1.1" },
  { id: "CVE-2026-135265", fixedIn: "2.1.1" },
];

/** Reported for 2.0.2 and 2.0.3 (consul#23813). The first release known to have the fix is 2.1.0. */
const releasesWithoutRaftMetrics = ["2.0.2", "2.0.3", "2.0.4"];

/** The settings that show whether the stack upgrades all servers of its agents. */
interface ServerSettings {
  readonly servers?: { readonly platform: string } | undefined;
  readonly migration?: object | undefined;
}

/** Returns one line for each reason to upgrade from `version`. Such a version is still accepted. */
export function listVersionWarnings(version: string, settings: ServerSettings = {}): string[] {
  const faults: string[] = [];

  const unfixed = advisories.filter(
    ({ since = version, fixedIn }) => !isNewer(since, version) && isNewer(fixedIn, version),
  );
  const [worst] = unfixed;
  if (worst !== undefined) {
    const effect = worst.effect === undefined ? "" : ` (${worst.effect})`;
    const count = unfixed.length === 1 ? "" : `${unfixed.length} CVEs, such as `;
    faults.push(`lacks the fixes for ${count}${worst.id}${effect}`);
  }

  if (releasesWithoutRaftMetrics.includes(version)) {
    faults.push("exports no Raft or gossip metrics, so the alerts that use them cannot fire");
  }

  return faults.map((fault) => `consul:version ${version} ${fault}. ${formatUpgradeHint(settings)}`);
}

/** Agents must not be newer than any server. */
function formatUpgradeHint({ servers, migration }: ServerSettings): string {
  if (servers?.platform === "existing") {
    const page = formatDocsPath("operations/existing-servers.md#upgrade-consul");
    return `Upgrade your servers to ${recommendedVersion} first, and only then consul:version (${page})`;
  }

  const page = formatDocsPath("reference/settings.md#choose-a-consul-version");
  return `${migration ? "Finish the migration first. Then upgrade" : "Upgrade"} to ${recommendedVersion} (${page})`;
}
