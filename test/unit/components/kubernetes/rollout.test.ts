// Tests the commands that `pulumi up` runs in server pods, against a fake transport. test/e2e covers
// the same rollout with real servers.

import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import * as pulumi from "@pulumi/pulumi";
import { createHealthySamples, isQuorumProbe, summarizeCommand } from "../../../../cli/offline/fake-cloud";
import "../../../../cli/offline/run-program"; // Adds support for hooks to the mock monitor.
import { PodRollout } from "../../../../components/kubernetes/rollout";
import { getRun } from "../../../../components/pulumi/run";
import { resolveIfKnown } from "../../../../components/pulumi/resolve-output";
import { aclOwners, buildPolicy } from "../../../../lib/consul/acl/objects";
import { Command, podCertificateDates, renderPlainCommand } from "../../../../lib/consul/commands";
import { listServerPods } from "../../../../lib/pod/pod";
import { describeMissingPod } from "../../../../lib/kubernetes/pod-transport";
import { CommandResult, Host, Transport } from "../../../../lib/transport/transport";
import { reloadServerPods } from "../../../../lib/update/changes/server-pods";
import { prepareSecretUpdate, prepareStatefulSetUpdate } from "../../../../lib/update/platforms/pods";
import { formatCertificateDates } from "../../../support/fixtures/quorum-samples";

const aclObjects = [buildPolicy("agents", "Agents", aclOwners.cluster, ['node "" {}'])];

function listPodNames(count: number): string[] {
  return listServerPods(count, "").map(({ name }) => name);
}

/** Server pods that respond as healthy voters, and record the commands that they receive. */
class FakePods {
  /** The names of the pods that exist. */
  running: readonly string[] = listPodNames(3);
  /** Why every command fails, by pod. */
  problems: Readonly<Record<string, string>> = {};
  /** The output of outdated-nodes.sh. */
  outdatedNodes = "";
  /** The output of stale-credentials.sh. */
  staleCredentials = "";
  /** Seconds by which the nodes' clocks are behind. */
  clockLag = 0;
  /** Seconds until the servers' certificates expire. */
  certificateTtl = 9_000_000;

  /** Every command except quorum probes and queries for certificate dates. */
  readonly commands: Command[] = [];

  /** Summaries of the commands, without patterns and digests. */
  get log(): string[] {
    return this.commands.map((command) => summarizeCommand(command).replace(/ \S*[^\w/.;\s-]\S*| \w{30,}/g, ""));
  }

  clearLog(): void {
    this.commands.length = 0;
  }

  /** @param count the desired number of servers */
  createTransport(count: number): Transport {
    return {
      names: listPodNames(count),
      list: () => {
        const names = [...new Set([...listPodNames(count), ...this.running])];
        return Promise.resolve(names.map((name) => this.describePod(name)));
      },
      run: (pods, command) => Promise.resolve(new Map(pods.map((pod) => [pod.id, this.respond(pod, command)]))),
    };
  }

  private describePod(name: string): Host {
    return this.running.includes(name) ? { id: name, name, status: "Running" } : describeMissingPod(name);
  }

  private respond({ name }: Host, command: Command): CommandResult {
    const problem = this.problems[name];
    if (problem !== undefined) return { problem };

    if (command === podCertificateDates) {
      const now = Math.floor(Date.now() / 1000) - this.clockLag;
      return { output: formatCertificateDates(now - 86_400, now + this.certificateTtl, now) };
    }
    if (isQuorumProbe(command)) {
      const samples = createHealthySamples({ names: this.running, version: "1.22.3" }, name);
      return { output: samples.map((sample) => `${JSON.stringify(sample)}\n`).join("") };
    }

    this.commands.push(command);
    const summary = summarizeCommand(command);
    if (summary.startsWith("scripts/outdated-nodes.sh")) return { output: this.outdatedNodes };
    if (summary.startsWith("scripts/stale-credentials.sh")) return { output: this.staleCredentials };
    if (summary.startsWith("pod/server-reload.sh")) return { output: "current\n" };
    return { output: "" };
  }
}

describe("PodRollout", () => {
  let pods: FakePods;
  /** The info and warning messages that the rollout logs. */
  let messages: string[];

  const { info, warn } = pulumi.log;
  const record = (message: string) => Promise.resolve(void messages.push(message));
  before(() => Object.assign(pulumi.log, { info: record, warn: record }));
  after(() => Object.assign(pulumi.log, { info, warn }));

  beforeEach(async () => {
    await pulumi.runtime.setMocks({ newResource: ({ name }) => ({ id: name, state: {} }), call: () => ({}) });
    pods = new FakePods();
    messages = [];
  });

  function createRollout({ count = 3, gossipGeneration = 1, skip = [] as string[] } = {}): PodRollout {
    getRun().hasFakeServers = true;
    return new PodRollout({
      transport: pods.createTransport(count),
      pollIntervalMs: 1,
      settings: {
        version: "1.22.3",
        gossip: { generation: gossipGeneration, alsoAccepted: gossipGeneration === 1 ? [] : [1] },
        certificates: { caGeneration: 1, caAlsoTrusted: [] },
        tokens: { agentGeneration: 1, managementGeneration: 1 },
        gate: { waitMinutes: 0, skip },
      },
      trust: {
        servers: [],
        certificatesValidFrom: pulumi.output(new Date().toISOString()),
        caCertificate: pulumi.output("ca"),
        gossipKeys: pulumi.secret(["Zml4dHVyZQ=="]),
        agentToken: pulumi.secret("agent"),
        managementToken: pulumi.secret("management"),
        acl: pulumi.secret(aclObjects),
      },
    });
  }

  it("starts once every server is healthy, and sets autopilot's min_quorum to the desired count", async () => {
    const rollout = createRollout();

    await prepareStatefulSetUpdate(rollout.update, rollout.target);

    deepEqual(pods.log, ["instance/autopilot.sh 3"]);
  });

  it("does not wait for uncreated servers in a scale-up, and accepts the extra servers in a scale-down", async () => {
    await prepareStatefulSetUpdate(createRollout({ count: 5 }).update, {});

    pods.running = listPodNames(5);
    await prepareStatefulSetUpdate(createRollout({ count: 3 }).update, {});

    deepEqual(pods.log, ["instance/autopilot.sh 5", "instance/autopilot.sh 3"]);
  });

  it("changes nothing and explains why while a server is unresponsive or has no pod", async () => {
    pods.problems = { "consul-server-1": "timed out after 60 s" };
    await rejects(
      prepareStatefulSetUpdate(createRollout().update, {}),
      /^Error: cannot update the servers, timed out after 0 minutes:\n {2}consul-server-1 is not responding \(timed out after 60 s\)\nFix this/,
    );

    pods.problems = {};
    pods.running = listPodNames(2);
    await rejects(
      prepareStatefulSetUpdate(createRollout().update, {}),
      /consul-server-2 has no host: the pod does not exist in StatefulSet consul-server/,
    );

    deepEqual(pods.log, []);
  });

  it("ignores servers that gate.skip lists, and bypasses the gate if it lists all of them", async () => {
    pods.running = listPodNames(2);
    await prepareStatefulSetUpdate(createRollout({ skip: ["consul-server-2"] }).update, {});
    deepEqual(pods.log, ["instance/autopilot.sh 3"]);

    pods.running = [];
    await prepareStatefulSetUpdate(createRollout({ skip: listPodNames(3) }).update, {});
    match(
      messages.at(-1) ?? "",
      /could not update autopilot's server count and the gossip keyring: no server is available to run the command/,
    );
  });

  it("waits for nodes that are not configured with the new gossip key yet", async () => {
    const deployed = { "consul-gossip": "1+2" };

    pods.outdatedNodes = "node-7\n";
    await rejects(
      prepareStatefulSetUpdate(createRollout({ gossipGeneration: 2 }).update, deployed),
      /are not configured with the gossip keys .* yet: node-7/,
    );

    pods.outdatedNodes = "";
    pods.clearLog();
    await prepareStatefulSetUpdate(createRollout({ gossipGeneration: 2 }).update, deployed);
    deepEqual(pods.log, ["scripts/outdated-nodes.sh", "scripts/keyring.sh use", "instance/autopilot.sh 3"]);
  });

  it("changes nothing if the new certificates are not valid yet by a node's clock", async () => {
    pods.clockLag = 3600;

    await rejects(
      prepareStatefulSetUpdate(createRollout().update, {}),
      /clock skew: the new server certificates are not valid until .* the time on consul-server-0/,
    );
    deepEqual(pods.log, []);
  });

  it("changes nothing if the certificates have expired, unless gate.skip lists the servers", async () => {
    pods.certificateTtl = -1;

    await rejects(
      prepareStatefulSetUpdate(createRollout().update, {}),
      /the certificates of consul-server-0, .* have expired, .* docs\/runbooks\/certificate-expired\.md/,
    );
    deepEqual(pods.log, []);

    await prepareStatefulSetUpdate(createRollout({ skip: listPodNames(3) }).update, {});
  });

  it("rejects a skipped rotation step in the update hook, and runs no commands if no pod changes", async () => {
    const hook = createRollout({ gossipGeneration: 2 }).createUpdateHook("consul-server-step");
    const createInputs = (annotations: object) => ({ metadata: { annotations }, spec: { replicas: 3 } });
    const updateFrom = async (annotations: object) => {
      const resource = { urn: "", id: "", name: "", type: "" };
      await hook.callback({ ...resource, oldInputs: createInputs(annotations), newInputs: createInputs({}) });
    };

    await rejects(
      updateFrom({ "consul-gossip": "1" }),
      /cannot update the servers: gossip key 2 is not installed on any node yet/,
    );
    await updateFrom({ "consul-gossip": "1+2" });

    deepEqual(pods.log, []);
  });

  it("reloads renewed certificates while a server is down, but waits with a rotation step", async () => {
    pods.running = listPodNames(2);
    pods.certificateTtl = -1;

    await prepareSecretUpdate(createRollout().update, () => Promise.resolve({ "consul-gossip": "1" }));
    await rejects(
      prepareSecretUpdate(createRollout({ gossipGeneration: 2 }).update, () =>
        Promise.resolve({ "consul-gossip": "1+2" }),
      ),
      /cannot update the servers[^]*consul-server-2/,
    );
    deepEqual(pods.log, []);
  });

  describe("reloading", () => {
    const listPods = (notReady?: string) => () =>
      Promise.resolve(listPodNames(3).map((name) => ({ name, isReady: name !== notReady })));

    it("fails if a kubelet does not deliver the revision", async () => {
      await rejects(
        reloadServerPods(createRollout().update, "next", listPods()),
        /consul-server-0: its kubelet has not updated/,
      );
    });

    it("stops at the first ready server that fails", async () => {
      pods.problems = { "consul-server-1": "bad certificate" };

      await rejects(
        reloadServerPods(createRollout().update, "current", listPods()),
        /consul-server-1: bad certificate/,
      );
      equal(pods.commands.length, 1);
    });

    it("warns about a server that is not ready or is skipped, and reloads the others", async () => {
      pods.problems = { "consul-server-0": "timed out", "consul-server-1": "timed out" };

      await reloadServerPods(
        createRollout({ skip: ["consul-server-0"] }).update,
        "current",
        listPods("consul-server-1"),
      );

      match(messages.join("\n"), /cannot confirm that consul-server-0 .*\ncannot confirm that consul-server-1 /);
      equal(pods.commands.length, 1);
    });
  });

  it("applies ACL policies and tokens through a shell in a server pod", async () => {
    await resolveIfKnown(createRollout().converge("done", () => Promise.resolve()));

    deepEqual(pods.log, ["scripts/acl.sh"]);
    const script = renderPlainCommand(pods.commands[0] ?? []);
    ok(script.includes(aclObjects[0]?.content ?? "none"));
    match(script, /ACL_OWNER='consul-alicloud:servers' sh -s -- "\$secrets"/);
  });

  it("removes stale credentials, unless an agent still uses them", async () => {
    const cleanUp = () => resolveIfKnown(createRollout().retireCredentials("done"));

    await cleanUp();
    match(pods.log.join(), /^scripts\/stale-credentials\.sh \S+$/);

    pods.staleCredentials = "key\n";
    await cleanUp();
    match(pods.log.at(-1) ?? "", /^scripts\/acl\.sh; scripts\/keyring\.sh only$/);

    pods.outdatedNodes = "node-7\n";
    await cleanUp();
    match(messages.at(-1) ?? "", /old gossip key, token or CA: node-7\. The old keys and tokens were kept/);
  });

  for (const gossipGeneration of [1, 2]) {
    it(`postpones the cleanup if gate.skip lists every server, at generation ${gossipGeneration}`, async () => {
      pods.staleCredentials = "key\n";

      await resolveIfKnown(createRollout({ skip: listPodNames(3), gossipGeneration }).retireCredentials("done"));

      deepEqual(pods.log, []);
      match(messages.at(-1) ?? "", /agent tokens were kept.*Clear that list/);
    });
  }
});
