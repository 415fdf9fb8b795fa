import { deepEqual, equal, ok } from "assert/strict";
import { execFileSync } from "child_process";
import { readScript } from "../../lib/consul/scripts";
import { shellQuote } from "../../lib/util/escape";
import { parseSnapshotFiles } from "../../lib/snapshots/files";
import { withFakeCommands } from "../support/fakes/commands";
import { eventually } from "../support/harness/health";
import { useCluster } from "../support/local/cluster";
import { writeFiles } from "../support/project/files";

const keyCount = 8;

describe("files.sh in a pod, with a real snapshot of five servers and 2 MiB of keys", function () {
  this.timeout("5m");
  const cluster = useCluster({ servers: 5 });
  let snapshot: Buffer;
  let metadata: { Index: number; Configuration: { Servers: unknown[] } };

  before(async () => {
    const api = cluster.api(await cluster.waitForLeader());
    for (let i = 0; i < keyCount; i++) await api.put(`kv/large/${i}`, "x".repeat(256 << 10));

    await eventually("the snapshot lacks a server", async () => {
      const response = await fetch(`${api.address}/v1/snapshot`, {
        headers: { "X-Consul-Token": cluster.managementToken },
      });
      snapshot = Buffer.from(await response.arrayBuffer());

      const json = execFileSync("tar", ["-xzOf", "-", "meta.json"], { input: snapshot, encoding: "utf8" });
      metadata = JSON.parse(json) as typeof metadata;
      equal(metadata.Configuration.Servers.length, 5);
    });
  });

  /** Runs the script on a volume whose reserve for Raft is 100 MiB. */
  function run(freeMiB: number, ...args: string[]): string {
    const df = `#!/bin/sh\nprintf 'header\\nvolume 1024000 0 ${freeMiB * 1024}\\n'`;
    const consul = `#!/bin/sh\nexec ${shellQuote(cluster.consul)} "$@"`;

    return withFakeCommands({ consul, df }, ({ directory, environment }) => {
      writeFiles(directory, { "volume/a.snap": snapshot });

      const env = { ...environment, KUBERNETES_SERVICE_HOST: "127.0.0.1" };
      const script = readScript("snapshots/files.sh");
      return execFileSync("sh", ["-euc", script, "sh", ...args], { cwd: directory, env, encoding: "utf8" });
    });
  }

  it("unpacks it to count the keys only if that leaves Raft's reserve", () => {
    const countKeys = (freeMiB: number) => parseSnapshotFiles(run(freeMiB, "list", "volume"))[0]?.keys;

    deepEqual(
      { withRoom: countKeys(103), withoutRoom: countKeys(101) },
      { withRoom: keyCount, withoutRoom: undefined },
    );
  });

  it("reads its index", () => {
    ok(metadata.Index > keyCount);
    equal(Number(run(0, "index", "volume/a.snap")), metadata.Index);
  });
});
