import { equal } from "assert/strict";
import { copyFileSync, readFileSync, statSync, writeFileSync } from "fs";
import { join } from "path";
import type { Api } from "../../cli/local-cluster/api";
import type { Progress } from "../../cli/tools/progress";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import { formatTokenUuid } from "../../lib/consul/config/secrets";
import { mapConcurrently } from "../../lib/util/collections";
import { createAccount } from "../../test/support/alicloud/account";
import { startFakeAlicloud } from "../../test/support/alicloud/server";
import { Project } from "../../test/support/engine/project";
import { addPulumiToPath } from "../../test/support/engine/pulumi-cli";
import { eventually } from "../../test/support/harness/health";
import { LegacyCluster } from "../../test/support/local/legacy-cluster";
import { writeFiles } from "../../test/support/project/files";
import { createTempDir } from "./clusters";
import { currentLabel, measureSources } from "./compare";
import { formatMarkdownTable } from "./markdown";
import { parseShellTimes, readCpuSeconds } from "./process-usage";

const stack = "init-prod";
const managementToken = formatTokenUuid("f".repeat(32));
/** Bounds the run if `--compare` names a commit whose preview is not linear. */
const maxPreviewSeconds = 100;
const node = "node --require ./lib/typescript-loader.js";

const method = `The stack is that of \`init\`, with ten Spring applications in each namespace. For \`preview\`, they have no \
preset. \`up\` runs the real engine with fake providers and a file backend. Single runs; CPU time includes child \
processes, and the audit's includes Consul. A dash is a preview that was stopped after ${maxPreviewSeconds} CPU seconds, or an \
audit that gave up.`;

/** The values at a small size and at ten times that size. */
interface Row {
  readonly title: string;
  readonly sizes: readonly number[];
  readonly values: readonly number[];
}

type Figures = Readonly<Record<string, number>>;

interface Measurement {
  readonly sizes: readonly [number, number];
  /** @returns the figures by title */
  readonly measure: (project: Project, size: number, consul: string) => Promise<Figures>;
}

const measurements: readonly Measurement[] = [
  { sizes: [20, 200], measure: measureUpdate },
  { sizes: [100, 1000], measure: measurePreview },
  { sizes: [100, 1000], measure: measureTokenAudit },
  { sizes: [50, 500], measure: measureYamlCheck },
];

/** `npm run bench -- size`: measures how the cost of a stack grows with its applications. @returns Markdown */
export async function benchmarkSize(consul: string, progress: Progress, commit: string | undefined): Promise<string> {
  await addPulumiToPath(progress);
  const [current, earlier] = await measureSources((source) => measureRows(source, consul, progress), commit);

  const formatValues = (row: Row | undefined): string[] => {
    const [small = NaN, large = NaN] = row?.values ?? [];
    const format = (value: number): string => (Number.isNaN(value) ? "-" : value.toFixed(1));
    return [`${format(small)} / ${format(large)}`, format(large / small)];
  };
  const header = ["measure", "sizes", currentLabel, "growth", ...(commit === undefined ? [] : [commit, "growth"])];
  const rows = current.map((row, i) => [
    row.title,
    row.sizes.map((size) => size.toLocaleString("en")).join(" / "),
    ...formatValues(row),
    ...(earlier ? formatValues(earlier[i]) : []),
  ]);
  return `${method}\n\n${formatMarkdownTable(header, rows)}`;
}

async function measureRows(source: string, consul: string, progress: Progress): Promise<Row[]> {
  const rows: Row[] = [];

  for (const { sizes, measure } of measurements) {
    const results: Figures[] = [];
    for (const size of sizes) {
      const figures = await withProject(source, (project) => measure(project, size, consul));
      for (const [title, value] of Object.entries(figures)) progress(`${title}: ${value.toFixed(2)} at ${size}`);
      results.push(figures);
    }

    for (const title of Object.keys(results[0] ?? {})) {
      rows.push({ title, sizes, values: results.map((figures) => figures[title] ?? NaN) });
    }
  }
  return rows;
}

async function withProject(source: string, work: (project: Project) => Promise<Figures>): Promise<Figures> {
  const cloud = await startFakeAlicloud(createAccount("ap-southeast-5"));
  const project = new Project(stack, cloud.env, { source });
  try {
    copyFileSync(join(source, `test/stacks/Pulumi.${stack}.yaml`), project.stackFile);
    return await work(project);
  } finally {
    project.remove();
    cloud.stop();
  }
}

function setApps(project: Project, count: number, preset?: "spring"): void {
  const apps = Array.from({ length: count }, (_, i) => ({
    name: `app-${i}`,
    namespace: `team-${Math.floor(i / 10)}`,
    services: [`app-${i}`],
    preset,
  }));
  project.editConfig((config) => (config["consul:apps"] = apps));
}

/** Runs a shell command that must succeed. Linux adds the usage of each child that has ended to that of its parent. */
async function measureCommand(project: Project, command: string): Promise<{ seconds: number; writtenBytes: number }> {
  const usageFile = join(project.workDir, "usage");
  await project.expectSuccess(`${command} && { LC_ALL=C times; cat /proc/$$/io; } >'${usageFile}'`);

  const usage = readFileSync(usageFile, "utf8");
  return { seconds: parseShellTimes(usage), writtenBytes: Number(/^wchar: (\d+)/m.exec(usage)?.[1]) };
}

async function measureUpdate(project: Project, apps: number): Promise<Figures> {
  project.useFakeServers();
  project.editConfig((config) => (config["consul:cluster"] = { context: "fake" }));
  setApps(project, apps, "spring");
  // This update is not measured, and would otherwise write the state several times for each resource.
  await project.expectSuccess(
    `pulumi stack init ${stack} && PULUMI_EXPERIMENTAL=true PULUMI_SKIP_CHECKPOINTS=true ${project.up}`,
  );

  const outputs = await project.expectSuccess(`pulumi stack output -s ${stack} --json 2>/dev/null`);
  const outputBytes = Buffer.byteLength(JSON.stringify((JSON.parse(outputs) as { apps: object }).apps));
  const stateBytes = statSync(join(project.backend, `.pulumi/stacks/consul/${stack}.json`)).size;

  setApps(project, apps + 1, "spring");
  const { seconds, writtenBytes } = await measureCommand(project, project.up);

  return {
    "the `apps` output, KB for each application": outputBytes / apps / 1e3,
    "the state, MB": stateBytes / 1e6,
    "`up` that adds an application, CPU s": seconds,
    "`up` that adds an application, MB written": writtenBytes / 1e6,
  };
}

async function measurePreview(project: Project, apps: number): Promise<Figures> {
  setApps(project, apps);

  const command = `${node} --eval "require('./cli/main').main()" -- cli preview ${stack}`;
  // 152 is the status after SIGXCPU.
  const limited = `{ (ulimit -c 0; ulimit -S -t ${maxPreviewSeconds + 1}; exec ${command}) || [ $? = 152 ]; }`;

  const { seconds } = await measureCommand(project, limited);
  return { "offline `preview`, CPU s": seconds > maxPreviewSeconds ? NaN : seconds };
}

async function measureYamlCheck(project: Project, kilobytes: number): Promise<Figures> {
  const lines = Array.from({ length: kilobytes * 50 }, (_, i) => `key${10_000 + i}: value${1000 + (i % 1000)}\n`);
  writeFiles(project.workDir, { "flat.yaml": lines.join("") });

  const script = `const { lintItem } = require("./lib/contents/folder/lint");
    const item = { kind: "keys", name: "flat.yaml", file: "flat.yaml", value: fs.readFileSync("flat.yaml", "utf8") };
    const start = process.cpuUsage();
    assert.deepEqual(lintItem(item), []);
    const { user, system } = process.cpuUsage(start);
    process.stdout.write(String((user + system) / 1e6));`;
  const seconds = Number(await project.expectSuccess(`${node} --eval '${script}'`));
  return { "the check of a flat YAML value of this many KB, CPU s": seconds };
}

async function measureTokenAudit(project: Project, apps: number, consul: string): Promise<Figures> {
  const acl = { enabled: true, default_policy: "deny", tokens: { initial_management: managementToken } };
  const pidFile = join(project.workDir, "consul.pid");
  const cluster = new LegacyCluster({
    consul,
    directory: createTempDir(),
    servers: [{ name: "server", address: "127.38.2.1", config: { pid_file: pidFile } }],
    clients: [],
    server: { server: true, bootstrap_expect: 1, acl },
    client: {},
  });

  const render = `const { renderPlainCommand } = require("./lib/consul/commands");
    console.log(renderPlainCommand(require("./lib/consul/acl/token-audit").auditTokens));`;
  await project.expectSuccess(`${node} --eval '${render}' >audit.sh`);
  writeFileSync(join(project.workDir, "token"), managementToken);

  cluster.start("server");
  try {
    const api = cluster.api("server", managementToken);
    await eventually("the server has no ACLs yet", () => api.get("acl/token/self"));
    await mapConcurrently([...Array(apps).keys()], 16, (index) => registerApp(api, index));

    const pid = Number(readFileSync(pidFile, "utf8"));
    const serverSecondsBefore = readCpuSeconds(pid);
    const env = `CONSUL_HTTP_ADDR=${api.address} CONSUL_HTTP_TOKEN_FILE="$PWD/token"`;
    const { seconds } = await measureCommand(project, `${env} sh audit.sh >findings`);

    const findings = readFileSync(join(project.workDir, "findings"), "utf8");
    const gaveUp = findings.includes("took more than");
    if (!gaveUp) equal(findings, "");
    return { "the token audit of `status`, CPU s": gaveUp ? NaN : seconds + readCpuSeconds(pid) - serverSecondsBefore };
  } finally {
    await cluster.stop();
  }
}

async function registerApp(api: Api, index: number): Promise<void> {
  const name = `app-${index}`;
  const rules = buildAppRules({ services: [name], kv: { read: [], write: [] }, preset: "spring" });
  const secrets = [formatTokenUuid(String(index).padStart(32, "a"))];

  for (const { file, content } of buildGrantObjects({ project: "consul", stack }, [{ name, rules, secrets }])) {
    await api.put(`acl/${file.split(".")[0]}`, JSON.parse(content) as object);
  }
  await api.put("catalog/register", { Node: "host", Address: "192.0.2.1", Service: { Service: name } });
}
