import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import { formatMarkdownTable } from "../../../hack/bench/markdown";
import { programOf, Project } from "./project";

// How long `up` takes for a stack with three servers on ECS, by the real engine and a played region (slow-region.ts), beside
// the programs of earlier commits: node --require ./lib/typescript-loader.js test/support/engine/durations.ts [COMMIT…]

/** Settings that are changed before each `up`. */
const changes: Readonly<Record<string, string | undefined>> = {
  "no change": undefined,
  "another log level": "consul:logLevel debug",
  "three servers restart Consul": "consul:raftMultiplier 3",
};

/** Seconds of each `up`. @param source the program's directory */
async function durations(source: string): Promise<string[]> {
  const project = new Project("prod-servers", {}, { source });
  const seconds: string[] = [];
  try {
    project.playServers("slow-region");
    await project.done("pulumi stack init prod-servers");
    await project.done(project.up);
    for (const change of Object.values(changes)) {
      if (change !== undefined) await project.done(`pulumi config set -s prod-servers ${change}`);
      const began = Date.now();
      await project.done(project.up);
      seconds.push(`${((Date.now() - began) / 1000).toFixed(1)} s`);
    }
    return seconds;
  } finally {
    project.remove();
  }
}

async function main(commits: readonly string[]): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "durations-"));
  try {
    const rows = [["this program", ...(await durations(programDir))]];
    for (const commit of commits) rows.push([commit, ...(await durations(programOf(commit, directory)))]);
    console.log(formatMarkdownTable(["`up` of", ...Object.keys(changes)], rows));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

void main(process.argv.slice(2));
