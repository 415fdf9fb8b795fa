import { deepEqual, match } from "assert/strict";
import { rmSync, writeFileSync } from "fs";
import { createServer } from "net";
import { delimiter, dirname, join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { programDir } from "../../cli/project/paths";
import { ports } from "../../lib/consul/config/node-config";
import { resolveTestedConsul } from "../support/runner/consul-binary";
import { reservePrefix } from "../support/local/addresses";
import { Pod } from "../support/local/app-pod";
import { Instance, Placement } from "../support/local/conformance/example";
import { describeConformance } from "../support/local/conformance/suite";

// Runs examples/docker against a real agent. A fake docker reads containers from a file: ID, service and published
// port. Without the file, it reports that the Docker daemon is down.

const fakeDocker = `#!/bin/sh
[ -e "$CONTAINERS" ] || { echo "Cannot connect to the Docker daemon" >&2; exit 1; }
case $1 in
  ps) cut -d' ' -f1 "$CONTAINERS" ;;
  inspect) for _ in ipv4 ipv6; do cut -d' ' -f2,3 "$CONTAINERS"; echo; done ;;
esac
`;

/** Starts register.sh on a host with one container. The port is below the range that outgoing connections use. */
function launchHost(consul: string, { node, agent, pod, token, directory }: Placement): Instance {
  const port = 26_000 + Number(pod.split(".").at(-1));
  const container = createServer((socket) => socket.destroy()).listen(port, "127.0.0.1");
  const env = {
    PATH: [directory, dirname(consul), process.env.PATH].join(delimiter),
    CONSUL_HTTP_ADDR: `http://${node}:${ports.http}`,
    CONSUL_HTTP_TOKEN: token,
    CONTAINERS: join(directory, "containers"),
    STATE: join(directory, "state"),
    INTERVAL: "0.5",
  };
  writeFileSync(join(directory, "docker"), fakeDocker, { mode: 0o755 });
  writeFileSync(env.CONTAINERS, `aaa orders ${port}\n`);
  const script = new Pod([join(programDir, "examples/docker/register.sh")], env);

  /** SIGTERM stops the container, and then the script once it has deregistered it. SIGKILL kills both. */
  async function stop(signal: NodeJS.Signals) {
    container.close();
    if (signal === "SIGTERM") {
      writeFileSync(env.CONTAINERS, "");
      const deadline = Date.now() + 120_000;
      while (!script.logs.includes("Deregistered") && Date.now() < deadline) await sleep(100);
    }
    return script.stop(signal);
  }

  return {
    address: agent,
    port,
    env,
    process: {
      stop,
      get logs() {
        return script.logs;
      },
      get starts() {
        return script.starts;
      },
    },
  };
}

describeConformance(
  {
    title: "docker",
    prefix: reservePrefix(),
    capabilities: [],
    async prepare() {
      const consul = await resolveTestedConsul();
      return (placement) => launchHost(consul, placement);
    },
  },
  (fixture) => {
    it("tracks containers across its own restart, and keeps registrations while Docker is down", async () => {
      const listIds = async () =>
        Object.keys(await fixture.cluster.api("agent-1").get<object>("agent/services"))
          .filter((id) => id.startsWith("docker-orders-32"))
          .sort();
      const waitForIds = (...expected: string[]) =>
        fixture.waitFor("the wrong services are registered", async () => deepEqual(await listIds(), expected));

      const pod = fixture.allocateAddress();
      const first = fixture.start({ pod });
      const containers = first.env.CONTAINERS ?? "";
      writeFileSync(containers, "aaa orders 32001\nbbb orders 32002\n");
      await waitForIds("docker-orders-32001", "docker-orders-32002");

      rmSync(containers);
      await fixture.waitFor("the script has not polled Docker twice", () => {
        match(first.process.logs, /Docker daemon[^]*Docker daemon/);
        return Promise.resolve();
      });
      deepEqual(await listIds(), ["docker-orders-32001", "docker-orders-32002"]);

      await first.process.stop("SIGKILL");
      fixture.start({ pod });
      writeFileSync(containers, "bbb orders 32002\n");
      await waitForIds("docker-orders-32002");

      writeFileSync(containers, "");
      await waitForIds();
    });
  },
);
