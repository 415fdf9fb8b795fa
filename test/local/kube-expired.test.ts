import assert from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { programDir } from "../../cli/project/paths";
import { serverStatefulSetName } from "../../lib/consul/pod/pod";
import { commandsOf, section } from "../support/documents";
import { DevCluster, eventually, namespace, skipWithoutPods } from "../support/local/kube-cluster";

/** From "every server certificate has expired" to healthy, by what docs/repair.md says of servers in Kubernetes. */
describe("servers in the cluster whose certificates have all expired", function () {
  this.timeout(900_000);
  const seconds = 90;
  let dev: DevCluster;
  /** Milliseconds by which the clock is behind that certificates are made by. */
  let behind = 2 * 86_400_000 - seconds * 1000;
  const certificates = (serverDays: number) => ({
    "consul:certificates": JSON.stringify({ serverDays, renewDays: 1 }),
  });
  const say = (line: string) => console.log(`      ${line}`);

  before(async function () {
    this.timeout("40m"); // a first build of Consul and CoreDNS
    await skipWithoutPods(this);
    dev = await DevCluster.create(certificates(2), () => new Date(Date.now() - behind));
    await dev.start();
  });

  after(async () => {
    await (dev as DevCluster | undefined)?.world.stop();
  });

  it("are well again once their pods have been deleted together, and nothing that was written is lost", async () => {
    const { servers } = dev;
    const writer = await dev.writer();
    await eventually("a certificate is good yet", async () => {
      const url = `https://${serverStatefulSetName}-0.${serverStatefulSetName}.${namespace}.svc:8501/v1/status/leader`;
      const { code } = await servers.get(0).exec(["curl", "-s", "--cacert", "/consul/config/ca.pem", url]);
      assert.equal(code, 60);
    });
    await sleep(2000);
    const since = Date.now();
    await eventually("raft goes on", () => assert.ok((writer.acknowledged.at(-1)?.at ?? 0) > since));
    behind = 0;
    await dev.want(certificates(3));

    // Nothing is touched without gate.skip.
    await assert.rejects(servers.mayRoll({ waitMinutes: 0 }), /the certificates of consul-server-0, .* have expired/);

    // The documented steps.
    const text = section(
      readFileSync(join(programDir, "docs/repair.md"), "utf8"),
      "## Expired certificates of servers in Kubernetes",
    );
    const blocks = [...text.matchAll(/^```sh\n([\s\S]*?)^```/gm)].flatMap(([block]) => commandsOf(block));
    assert.deepEqual(blocks, ["pulumi up", "kubectl -n consul delete pod -l app.kubernetes.io/component=server"]);
    await servers.mayRoll({ skip: servers.ordinals.map((ordinal) => `${serverStatefulSetName}-${ordinal}`) });
    // The roll begins with the last one, and waits: its peers refuse it, and it refuses them.
    const { address } = servers.get(2);
    await servers.stop(2, "delete");
    await servers.start(2, address);
    await assert.rejects(servers.ready([2], 20), /not ready within 20 s/);
    const deleted = Date.now();
    const addresses = servers.ordinals.map((ordinal) => servers.get(ordinal).address);
    await Promise.all(servers.ordinals.map((ordinal) => servers.stop(ordinal, "delete")));
    await Promise.all(servers.ordinals.map((ordinal) => servers.start(ordinal, addresses[ordinal])));
    await servers.ready(servers.ordinals);
    say(`ready ${((Date.now() - deleted) / 1000).toFixed(0)} s after the pods were deleted`);
    await servers.putAcl();
    await eventually("the agents find them again, and writes succeed", async () => {
      await dev.restartExitedAgents();
      assert.ok((writer.acknowledged.at(-1)?.at ?? 0) > deleted);
      for (const agent of dev.agents) assert.ok(await agent.isReady());
      const members = await servers.consul(0, "members");
      assert.equal(members.match(/ alive /g)?.length, 5, members);
    });
    await servers.mayRoll();
    say(`longest time without a write ${writer.longestGap(since).toFixed(0)} s`);
    await dev.assertWritten(writer);
  });
});
