import assert from "assert/strict";
import { serverStatefulSetName } from "../../lib/consul/pod/pod";
import { DevCluster, eventually, skipWithoutPods } from "../support/local/kube-cluster";

describe("servers on Kubernetes after a power loss", function () {
  this.timeout(900_000);
  let dev: DevCluster;
  const log = (line: string) => console.log(`      ${line}`);

  before(async function () {
    this.timeout("40m"); // the first run builds Consul and CoreDNS
    await skipWithoutPods(this);
    dev = await DevCluster.create();
    await dev.start();
  });

  after(async () => {
    await (dev as DevCluster | undefined)?.runtime.stop();
  });

  it("recover on their own when all restart with new addresses", async () => {
    const { servers, agents } = dev;
    const writer = await dev.startWriter();
    const since = Date.now();

    await Promise.all(servers.ordinals.map((ordinal) => servers.stop(ordinal, "kill")));

    // While no server responds, `pulumi up` is blocked unless all of them are in gate.skip.
    await assert.rejects(
      servers.waitUntilSafeToRoll({ waitMinutes: 0 }),
      /cannot update the servers, .*\n {2}consul-server-0 /,
    );
    await servers.waitUntilSafeToRoll({
      skip: servers.ordinals.map((ordinal) => `${serverStatefulSetName}-${ordinal}`),
    });

    await Promise.all(servers.ordinals.map((ordinal) => servers.start(ordinal)));
    const seconds = await servers.waitUntilReady(servers.ordinals);
    await eventually("writes succeed again", () => assert.ok(writer.lastWriteAt > since + seconds * 1000));
    log(`ready after ${seconds.toFixed(1)} s, longest gap ${writer.longestGap(since).toFixed(1)} s`);

    await eventually("the agents reconnect", async () => {
      for (const agent of agents) assert.ok(await agent.isReady());
      await dev.assertAllMembersAlive();
    });
    await dev.assertNoWritesLost(writer);
  });
});
