import { execFile } from "child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { dirname, join, relative } from "path";
import { promisify } from "util";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { programDir } from "../../cli/project/paths";
import { ledgerRoot } from "../../lib/contents/ledger";
import { createTempDir } from "./clusters";
import { formatMarkdownTable } from "./markdown";
import { parseShellTimes } from "./process-usage";

const keyCount = 100_000;
const nodes = loopbackConfig("127.38.1", 3, 1);

const getKeyName = (index: number): string => `config/app-${Math.floor(index / 100)}/key-${index % 100}`;

/**
 * `npm run bench -- keys`: measures the CPU time of commands, including the scripts that they run on a server, while a
 * contents folder manages 100,000 keys of 100 bytes.
 * @returns Markdown
 */
export async function benchmarkKeys(binary: string, progress: (line: string) => void): Promise<string> {
  const cluster = await startCluster({ dir: createTempDir(), binary, config: nodes });
  const folder = createFolder();
  const snapshot = join(cluster.dir, "keys.snap");

  const measure = async (args: readonly string[], exitCode = 0): Promise<number> => {
    const seconds = await measureCpuSeconds(cluster, folder, args, exitCode);
    progress(`${args.slice(0, 2).join(" ")}: ${seconds.toFixed(1)} CPU seconds`);
    return seconds;
  };

  try {
    await measure(["contents", "push", "kv"]);
    const save = await measure(["snapshot", "save", snapshot]);
    const unchangedDiff = await measure(["contents", "diff"]);

    await cluster.api(await cluster.waitForLeader()).put(`kv/${getKeyName(0)}`, { changed: true });
    const changedDiff = await measure(["contents", "diff"], 1);
    const restore = await measure(["snapshot", "restore", snapshot, "--yes"]);

    await cluster.api(await cluster.waitForLeader()).put("txn", [{ KV: { Verb: "delete-tree", Key: ledgerRoot } }]);
    const firstDiff = await measure(["contents", "diff"]);

    const results = {
      "`snapshot save`": save,
      "`snapshot restore`, one key changed": restore,
      "`contents diff`, no change": unchangedDiff,
      "`contents diff`, one key changed": changedDiff,
      "`contents diff` before the first sync": firstDiff,
    };
    const rows = Object.entries(results).map(([name, time]) => [name, time.toFixed(1), (time / save).toFixed(1)]);
    return formatMarkdownTable(["command", "CPU seconds", "ratio to `snapshot save`"], rows);
  } finally {
    await cluster.stop();
  }
}

/** The folder is inside the project, as consul:contents requires. */
function createFolder(): string {
  mkdirSync(join(programDir, ".local"), { recursive: true });
  const folder = mkdtempSync(join(programDir, ".local/bench-keys-"));
  process.once("exit", () => rmSync(folder, { recursive: true, force: true }));

  for (let index = 0; index < keyCount; index++) {
    const file = join(folder, "kv", getKeyName(index));
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, `value ${index} `.padEnd(100, "abc "));
  }
  return folder;
}

/** Returns the user and system time of a command and its child processes. @throws if it has another exit code */
async function measureCpuSeconds(
  cluster: Cluster,
  folder: string,
  args: readonly string[],
  exitCode: number,
): Promise<number> {
  const config = { ...nodes, "consul:contents": relative(programDir, folder) };
  const overrides = Object.entries(config).flatMap(([key, value]) => ["--config", `${key}=${value}`]);
  const command = [process.execPath, "cli/bin.js", ...args, "--stack", "local", "--dir", cluster.dir, ...overrides];

  const script = `"$@" >&2; [ $? = ${exitCode} ] && times`;
  const env = { ...process.env, CONSUL_BIN: cluster.consul, LC_ALL: "C" };
  const { stdout } = await promisify(execFile)("sh", ["-c", script, "sh", ...command], { cwd: programDir, env });

  return parseShellTimes(stdout);
}
