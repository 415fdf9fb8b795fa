import { deepEqual } from "assert/strict";
import { spawn } from "child_process";
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { delimiter, dirname, join } from "path";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { programDir } from "../../cli/project/paths";
import { logToStderr } from "../../cli/tools/progress";
import { resolveTestedConsul } from "../support/consul-binary";

// Runs examples/docker against a real agent. A fake docker reads containers from a file: ID, service and published
// port.

describe("examples/docker/register.sh", function () {
  this.timeout(600_000);
  const directory = mkdtempSync(join(tmpdir(), "docker-register-"));
  const containers = join(directory, "containers");
  let cluster: Cluster;

  before(async function () {
    this.timeout(1_800_000); // may build Consul
    cluster = await startCluster({ dir: join(directory, "run"), config: loopbackConfig("127.68.0") }, logToStderr);

    const docker = `#!/bin/sh
[ -e '${containers}' ] || { echo "Cannot connect to the Docker daemon" >&2; exit 1; }
case $1 in
  ps) cut -d' ' -f1 '${containers}' ;;
  inspect) for _ in ipv4 ipv6; do cut -d' ' -f2,3 '${containers}'; echo; done ;;
esac
`;
    writeFileSync(join(directory, "docker"), docker);
    chmodSync(join(directory, "docker"), 0o755);
  });
  after(async () => {
    await (cluster as Cluster | undefined)?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  it("tracks running containers across its own restart, and keeps registrations while Docker is down", async () => {
    const consul = await resolveTestedConsul();
    const start = () =>
      spawn(join(programDir, "examples/docker/register.sh"), {
        stdio: "ignore",
        env: {
          PATH: [directory, dirname(consul), process.env.PATH].join(delimiter),
          CONSUL_HTTP_ADDR: `http://127.68.0.21:8500`,
          CONSUL_HTTP_TOKEN: cluster.managementToken,
          STATE: join(directory, "state"),
          INTERVAL: "0.2",
        },
      });

    const waitForServices = async (...expected: string[]) => {
      await cluster.waitFor("unexpected set of registered services", async () => {
        const services = await cluster.api("agent-1").get<Record<string, unknown>>("agent/services");
        deepEqual(
          Object.keys(services)
            .filter((id) => id.startsWith("docker-"))
            .sort(),
          expected,
        );
      });
    };

    writeFileSync(containers, "aaa web 32001\nbbb web 32002\n");
    let script = start();
    try {
      await waitForServices("docker-web-32001", "docker-web-32002");

      // Without the file, the fake reports that the Docker daemon is down.
      rmSync(containers);
      await new Promise((resolve) => setTimeout(resolve, 1000));
      await waitForServices("docker-web-32001", "docker-web-32002");

      const exited = new Promise((resolve) => script.once("close", resolve));
      script.kill();
      await exited;
      writeFileSync(containers, "bbb web 32002\n");
      script = start();
      await waitForServices("docker-web-32002");

      writeFileSync(containers, "");
      await waitForServices();
    } finally {
      script.kill();
    }
  });
});
