import { equal, match } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { connectToSupervisor } from "../../cli/local-cluster/control";
import { CliResult, LocalProject, startCli, startLocalProject } from "../support/local/local-project";
import { writeFiles } from "../support/project/files";
import { useCleanups } from "../support/runner/cleanup";
import { resolveTestedConsul } from "../support/runner/consul-binary";

describe("commands that need a leader", function () {
  this.timeout("30m"); // The first run builds Consul.
  const defer = useCleanups();
  const servers = ["server-1", "server-2", "server-3"];
  let local: LocalProject;

  const lines = [
    "status local --access config/",
    "contents push local team kv --yes",
    "contents diff local team",
    "contents push ./team --yes",
    "snapshot diff latest --stack local",
  ];

  function run(line: string): Promise<CliResult> {
    const { workDir, envVars } = local.project;
    const variables = {
      CONSUL_HTTP_ADDR: local.api("agent-1").address,
      CONSUL_HTTP_TOKEN: local.readFile("management-token"),
    };
    return startCli({ workDir, envVars: { ...envVars, ...variables } }, ...line.split(" ")).result;
  }

  async function stopLeader(): Promise<void> {
    const [leader] = (await local.api("agent-1").get<string>("status/leader")).split(":");
    const name = servers.find((server) => local.addresses[server] === leader) ?? "";
    await connectToSupervisor(join(local.project.workDir, ".local/cluster-local"), () => undefined).stopNode(name);
  }

  before(async () => {
    process.env.CONSUL_BIN = await resolveTestedConsul();
    local = await startLocalProject({ agents: 1 });
    defer(() => local.stop());

    writeFiles(local.project.workDir, { "team/kv/config/orders/data": "a: 1" });
    await local.api("agent-1").put("kv/config/orders/data", "a: 1");
    await local.run("snapshot", "save", "--stack", "local");
  });

  it("succeed while the servers elect another", async () => {
    const running = lines.map(run);
    await stopLeader();

    for (const { status, stdout, stderr } of await Promise.all(running)) equal(status, 0, stderr + stdout);
  });

  describe("without quorum", () => {
    before(stopLeader);

    for (const line of [...lines, "rotate all --stack local --yes", "snapshot restore latest --stack local --yes"]) {
      it(`stop before their retries: ${line}`, async () => {
        const stackFile = readFileSync(local.project.stackFile, "utf8");
        const { status, stderr } = await run(line);

        match(stderr, /has no leader\. .*runbooks\/quorum-lost\.md/);
        equal(status, line.startsWith("snapshot diff") ? 1 : 2);
        equal(readFileSync(local.project.stackFile, "utf8"), stackFile);
      });
    }
  });
});
