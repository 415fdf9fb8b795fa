import { deepEqual, equal, match, notEqual, ok, rejects } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { connectToSupervisor } from "../../cli/local-cluster/control";
import { createLocalRunner } from "../../cli/local-cluster/local-runner";
import { eventually } from "../support/harness/health";
import { listGossipKeys } from "../support/harness/trust";
import { runOnHost } from "../../lib/transport/transport";
import { Project } from "../support/engine/project";
import { reservePrefix } from "../support/local/addresses";
import { CliResult, LocalProject, readStackFileAt, startCli, superviseProject } from "../support/local/local-project";
import { useCleanups } from "../support/runner/cleanup";

const prefix = reservePrefix();

describe("rotate, followed by a reverted stack file or a restart", function () {
  this.timeout(900_000);
  let local: LocalProject;
  const defer = useCleanups();
  /** The stack file before the first rotation. */
  let original: string;

  before(async () => {
    const project = new Project("local");
    original = readStackFileAt(project, prefix, { agents: 1 });
    writeFileSync(project.stackFile, original);
    local = await superviseProject(project, "local");
    defer(() => local.stop());
  });

  const run = (...args: string[]): Promise<CliResult> => startCli(local.project, ...args, "--stack", "local").result;
  const rotate = (...args: string[]): Promise<string> => local.run("rotate", ...args, "--stack", "local");
  const getDirectory = (): string => join(local.project.workDir, ".local/cluster-local");
  const connect = () => connectToSupervisor(getDirectory(), () => undefined);
  const readStackFile = (): string => readFileSync(local.project.stackFile, "utf8");
  const setSettings = (...lines: string[]): void =>
    writeFileSync(local.project.stackFile, original + lines.map((line) => `  consul:${line}\n`).join(""));

  async function expectRejected(args: readonly string[], edits: string): Promise<void> {
    const before = readStackFile();

    const { status, stdout, stderr } = await run(...args);

    equal(status, 2, stdout + stderr);
    match(stderr, /Pulumi\.local\.yaml is older than the deployment/);
    ok(stderr.includes(`, or ${edits}`), stderr);
    equal(readStackFile(), before);
  }

  async function fetchStatus(): Promise<{ problems: string[]; toDo: string[] }> {
    return JSON.parse((await run("status", "--json")).stdout) as { problems: string[]; toDo: string[] };
  }

  it("does not count a default that is written out as a change", async () => {
    setSettings("gossip: { generation: 1 }", "tokens: {}");

    equal(await connect().hasChanges(), false);
  });

  it("rejects a revert during a rotation, which a deployment rolls back for good", async () => {
    const oldKeys = await listGossipKeys(local);
    setSettings("gossip: { alsoAccepted: [2] }");
    await connect().up();
    const [abandonedKey = ""] = (await listGossipKeys(local)).filter((key) => !oldKeys.includes(key));

    setSettings();
    await expectRejected(["rotate", "gossip", "--yes"], "set gossip.alsoAccepted to [2]. To roll back instead");
    await connect().up();
    deepEqual(await listGossipKeys(local), oldKeys);

    await rotate("gossip", "--yes");
    const [newKey] = await listGossipKeys(local);
    notEqual(newKey, abandonedKey);
    notEqual(newKey, oldKeys[0]);
  });

  it("rejects a revert of a finished rotation, in every command that deploys", async () => {
    const keys = await listGossipKeys(local);

    setSettings();
    await expectRejected(["rotate", "gossip", "--yes"], "set gossip.generation to 2");
    await expectRejected(["rotate", "ca", "--step"], "set gossip.generation to 2");
    const move = ["server", "replace", "server-3", "--address", `${prefix}.14`, "--yes"];
    await expectRejected(move, "set gossip.generation to 2");

    setSettings("gossip: { generation: 2, alsoAccepted: [1] }");
    await expectRejected(["rotate", "agent-token", "--yes"], "remove gossip.alsoAccepted");
    await rejects(connect().up(), /older than the deployment/);

    deepEqual(await listGossipKeys(local), keys);
    setSettings("gossip: { generation: 2 }");
  });

  it("names a service that was registered with the management token before it revokes that token", async () => {
    await local.api("agent-1").put("agent/service/register", { Name: "web", Port: 8080 });
    await eventually("web is not in the catalog", async () => {
      equal((await local.api("server-1").get<object[]>("catalog/service/web")).length, 1);
    });

    const output = await rotate("management-token", "--yes");

    match(output, /Revoke the old management token[^]*warning: the service web may be registered with this token/);
  });

  it("uses the deployed credentials while the file is reverted, and reports the file in status", async () => {
    const rotated = readStackFile();
    setSettings();

    await local.run("exec", "--stack", "local", "--", "consul", "kv", "put", "reverted", "yes");
    const { toDo } = await eventually("the cluster is not healthy", async () => {
      const status = await fetchStatus();
      deepEqual(status.problems, []);
      return status;
    });

    match(toDo.join("\n"), /older than the deployment.*gossip.generation to 2, set tokens.managementGeneration to 2/);
    writeFileSync(local.project.stackFile, rotated);
  });

  it("does not start with a reverted file", async () => {
    const rotated = readStackFile();
    await local.stopCluster();
    setSettings("tokens: { managementGeneration: 2 }");

    const start = startCli(local.project, "start", "--stack", "local", "--json");
    // If it starts after all, it must not keep running.
    void start.waitForOutput(/"members"/).then(
      () => start.child.kill("SIGTERM"),
      () => undefined,
    );
    const { stdout, stderr } = await start.result;
    writeFileSync(local.project.stackFile, rotated);
    local = await superviseProject(local.project, "local");

    match(stdout + stderr, /older than the deployment.*set gossip.generation to 2/);
  });

  it("reports the service once it has left the catalog, until it is registered again", async () => {
    // Whether the restart has removed it depends on whether its agent joined before the leader cleaned up the catalog.
    await eventually("web cannot be deregistered", () =>
      local.api("server-1").put("catalog/deregister", { Node: "agent-1", ServiceID: "web" }),
    );

    await eventually("status does not report web", async () => {
      match((await fetchStatus()).problems.join("\n"), /missing from the catalog and from DNS: web on agent-1;/);
    });

    await local.api("agent-1").put("agent/service/register", { Name: "web", Port: 8081 });
    await eventually("status still reports web", async () => deepEqual((await fetchStatus()).problems, []));
  });

  it("tells a command that failed on a local server from one whose result is unknown", async () => {
    const nodes = [{ name: "server-1", address: `${prefix}.11` }];
    const transport = { run: createLocalRunner(nodes, join(getDirectory(), "management-token")) };
    const host = { id: "server-1", name: "server-1", status: "Running" };

    const failed = await runOnHost(transport, host, [{ script: "remote/consul/unsynced-services.sh", args: [] }]);
    const timedOut = await runOnHost(transport, host, [{ script: "remote/consul/quorum.sh", args: ["3", "1"] }], 0.2);

    ok("problem" in failed && failed.ran === true, JSON.stringify(failed));
    deepEqual(timedOut, { problem: "timed out after 0.2 s" });
  });
});
