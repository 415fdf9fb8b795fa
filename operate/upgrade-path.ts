import { withOwnToken } from "../consul/hints";
import { furthestLine, isNewer, lineName, lineOf } from "../consul/releases";

/** Something that an upgrade is known to lose or to stumble over. docs/facts/consul.md has the sources. */
export interface Loss {
  readonly what: string;
  readonly remedy: string;
  /** Where it was reported or documented. */
  readonly source: string;
}

export interface UpgradeStep {
  readonly from: string;
  /** A version, or a line such as 1.12, whose latest fix is meant. */
  readonly to: string;
  readonly losses: readonly Loss[];
}

/** Versions for which HashiCorp has instructions of their own: every older server goes there in one step. */
const stations = ["1.2.4", "1.6.10", "1.8.19", "1.10.12"];

const known: readonly (Loss & { readonly since: string })[] = [
  {
    since: "1.6.0",
    what: "keys that were written by 1.5.3 or earlier may have their first value again",
    remedy: `\`consul kv export\` before, compare after, and \`consul kv import\` what went back, ${withOwnToken}`,
    source: "hashicorp/consul#9329",
  },
  {
    since: "1.9.0",
    what: "servers with raft protocol 2 do not start",
    remedy: "set `raft_protocol = 3` on every server before",
    source: "HashiCorp's upgrade notes, 1.9.0",
  },
  {
    since: "1.11.0",
    what: "tokens from before 1.4 are no longer taken",
    remedy: 'migrate them before, by HashiCorp\'s page "Migrate ACL tokens"',
    source: "HashiCorp's changelog, 1.11.0",
  },
  {
    since: "1.13.0",
    what: "1.13.0 does not start with the data of a service mesh",
    remedy: "take 1.13.1 or later",
    source: "hashicorp/consul#14107",
  },
  {
    since: "1.16.0",
    what: "servers do not start with the data of tokens that have no accessor id",
    remedy: `delete such tokens before: \`consul acl token list\`, ${withOwnToken}`,
    source: "hashicorp/consul#21368",
  },
];

/** The versions that servers have to pass, in order; none where the first version is the last one or later. */
export function upgradePath(from: string, to: string): UpgradeStep[] {
  const steps: UpgradeStep[] = [];
  for (let at = from; isNewer(to, at) && !sameLine(at, to);) {
    const next = nextAfter(at, to);
    steps.push({ from: at, to: next, losses: lossesBetween(at, next) });
    at = next;
  }
  return steps;
}

const sameLine = (a: string, b: string) => a.split(".").slice(0, 2).join(".") === b.split(".").slice(0, 2).join(".");

function nextAfter(version: string, to: string): string {
  const station = stations.find((one) => isNewer(one, version));
  if (station !== undefined) return isNewer(station, to) ? to : station;
  const line = furthestLine(version);
  return line >= lineOf(to) ? to : lineName(line);
}

/** A line such as 1.12 counts as its latest fix. */
function lossesBetween(from: string, to: string): Loss[] {
  const last = to.split(".").length === 2 ? `${to}.999` : to;
  const passed = known.filter(({ since }) => isNewer(since, from) && !isNewer(since, last));
  // A later line starts with the data of the lines before it.
  const bad = passed.filter(({ since }) => since !== "1.13.0" || sameLine(to, since));
  return bad.map(({ what, remedy, source }) => ({ what, remedy, source }));
}
