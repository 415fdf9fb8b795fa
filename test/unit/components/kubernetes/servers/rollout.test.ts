// Tests the commands that `pulumi up` runs in server pods before and after their rollout.

import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import * as pulumi from "@pulumi/pulumi";
import "../../../../../cli/offline/run-program"; // Adds support for hooks to the mock monitor.
import { PodRollout } from "../../../../../components/kubernetes/servers/rollout";
import { getRun } from "../../../../../components/pulumi/run";
import { resolveIfKnown } from "../../../../../components/pulumi/resolve-output";
import { aclOwners, buildPolicy } from "../../../../../lib/consul/acl/objects";
import { renderPlainCommand } from "../../../../../lib/consul/commands";
import { reloadServerPods } from "../../../../../lib/update/changes/server-pods";
import {
  Deployed,
  prepareSecretUpdate,
  prepareStatefulSetUpdate,
} from "../../../../../lib/update/platforms/pods-before-provider";
import { readStatefulSet } from "../../../../../lib/update/server-pods/stateful-set";
import { FakeApiServer, FakeServerPods, listPodNames } from "../../../../support/fakes/server-pods";

const aclObjects = [buildPolicy("agents", "Agents", aclOwners.cluster, ['node "" {}'])];

describe("PodRollout", () => {
  let pods: FakeServerPods;
  /** The info and warning messages that the rollout logs. */
  let messages: string[];

  const { info, warn } = pulumi.log;
  const record = (message: string) => Promise.resolve(void messages.push(message));
  before(() => Object.assign(pulumi.log, { info: record, warn: record }));
  after(() => Object.assign(pulumi.log, { info, warn }));

  beforeEach(async () => {
    await pulumi.runtime.setMocks({ newResource: ({ name }) => ({ id: name, state: {} }), call: () => ({}) });
    pods = new FakeServerPods();
    messages = [];
  });

  function createRollout({ count = 3, gossipGeneration = 1, skip = [] as string[], kubeconfig = "" } = {}): PodRollout {
    getRun().hasFakeServers = true;
    return new PodRollout({
      transport: pods.createTransport(count),
      pollIntervalMs: 1,
      getKubectlOptions: () =>
        kubeconfig
          ? Promise.resolve({ namespace: "consul", kubeconfig })
          : Promise.reject(new Error("mocks have no cluster")),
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

  function prepare({ update }: PodRollout, deployed: Deployed = {}, changesCount = false): Promise<void> {
    return prepareStatefulSetUpdate(update, deployed, { ref: pods.ref, changesTemplate: true, changesCount });
  }

  it("lets the template change while a server is down, because that may be its repair", async () => {
    pods.set(2, { state: "crashing" });

    await prepare(createRollout());

    deepEqual(pods.log, []);
  });

  it("sets autopilot's min_quorum before a scale-up and a scale-down", async () => {
    await prepare(createRollout({ count: 5 }), {}, true);
    deepEqual(pods.log, ["remote/consul/autopilot.sh 5"]);

    pods = new FakeServerPods(5);
    await prepare(createRollout({ count: 3 }), {}, true);
    deepEqual(pods.log, ["remote/consul/autopilot.sh 3"]);
  });

  it("does not scale while a server is unresponsive, unless gate.skip lists it", async () => {
    pods.problems = { "consul-server-2": "timed out after 60 s" };
    pods.set(2, { state: "unready" });
    await rejects(
      prepare(createRollout({ count: 5 }), {}, true),
      /^Error: cannot update the servers, timed out after 0 minutes:\n {2}consul-server-2 is not responding \(timed out after 60 s\)\nFix this/,
    );

    await prepare(createRollout({ count: 5, skip: ["consul-server-2"] }), {}, true);

    deepEqual(pods.log, ["remote/consul/autopilot.sh 5"]);
  });

  it("waits for nodes that are not configured with the new gossip key yet", async () => {
    const deployed = { "consul-gossip": "1+2" };
    const prepareSecret = (rollout: PodRollout) => prepareSecretUpdate(rollout.update, () => Promise.resolve(deployed));

    for (const prepareStep of [(rollout: PodRollout) => prepare(rollout, deployed), prepareSecret]) {
      pods = new FakeServerPods();
      pods.outputs["remote/consul/outdated-nodes.sh"] = "node-7\n";
      await rejects(
        prepareStep(createRollout({ gossipGeneration: 2 })),
        /not configured with the gossip keys .*node-7/,
      );

      pods = new FakeServerPods();
      await prepareStep(createRollout({ gossipGeneration: 2 }));
      deepEqual(pods.log, ["remote/consul/outdated-nodes.sh", "remote/consul/keyring.sh use"]);
    }
  });

  it("changes nothing if the new certificates are not valid yet by a node's clock", async () => {
    pods.clockLag = 3600;

    await rejects(
      prepare(createRollout()),
      /clock skew: the new server certificates are not valid until .* the time on consul-server-0/,
    );
    deepEqual(pods.log, []);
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

  it("accepts renewed certificates while a server is down", async () => {
    pods.set(2, { state: "unschedulable" });
    pods.certificateTtl = -1;

    await prepareSecretUpdate(createRollout().update, () => Promise.resolve({ "consul-gossip": "1" }));

    deepEqual(pods.log, []);
  });

  describe("reloading", () => {
    it("fails if a kubelet does not deliver the revision", async () => {
      pods.outputs["remote/server-pod/server-reload.sh"] = "previous\n";

      await rejects(reloadServerPods(createRollout().update, pods.ref), /consul-server-0: its kubelet has not updated/);
    });

    it("stops at the first ready server that fails", async () => {
      pods.problems = { "consul-server-1": "bad certificate" };

      await rejects(reloadServerPods(createRollout().update, pods.ref), /consul-server-1: bad certificate/);
      equal(pods.commands.length, 1);
    });

    it("warns about a server that is not ready or is skipped, and reloads the others", async () => {
      pods.problems = { "consul-server-0": "timed out", "consul-server-1": "timed out" };
      pods.set(1, { state: "unready" });

      await reloadServerPods(createRollout({ skip: ["consul-server-0"] }).update, pods.ref);

      match(messages.join("\n"), /cannot confirm that consul-server-0 .*\ncannot confirm that consul-server-1 /);
      equal(pods.commands.length, 1);
    });
  });

  describe("before the provider writes a template", () => {
    const applied = { revision: "a", image: "hashicorp/consul:1.22.3" };
    const edited = { revision: "a", image: "hashicorp/consul:1.22.9" };
    const changed = { ...applied, revision: "b" };
    let apiServer: FakeApiServer;

    beforeEach(async () => (apiServer = await pods.listen()));
    afterEach(() => apiServer.close());

    type Templates = Record<"stored" | "live" | "desired", FakeServerPods["template"]>;

    async function runHook({ stored, live, desired }: Templates): Promise<void> {
      const annotations = { "consul-version": "1.22.3" };
      const metadata = { name: "consul-server", namespace: "consul", uid: "1", annotations };
      const render = async (template: FakeServerPods["template"]): Promise<object> => {
        pods.template = template;
        return { metadata, spec: (await readStatefulSet(pods.ref)).spec };
      };
      const [old, newInputs] = [await render(stored), await render(desired)];
      pods.template = live;

      const hook = createRollout({ kubeconfig: apiServer.kubeconfig }).createUpdateHook("consul-server-step");
      await hook.callback({ urn: "", id: "", name: "", type: "", oldInputs: old, oldOutputs: old, newInputs });
    }

    it("fails if that would revert `kubectl set image`, also if only the StatefulSet's annotations change", async () => {
      for (const desired of [changed, applied]) {
        await rejects(runHook({ stored: applied, live: edited, desired }), /changed outside Pulumi[^]*--refresh/);
      }
    });

    it("rejects the downgrade of an edited pod, also after a refresh", async () => {
      pods.set(1, edited);

      for (const live of [edited, applied]) {
        await rejects(runHook({ stored: live, live, desired: changed }), /downgrade Consul from 1\.22\.9 to 1\.22\.3/);
      }
    });

    for (const tag of [":2.1", ":latest", ":2.1.1-ubi", `@sha256:${"0".repeat(64)}`]) {
      it(`asks the servers for the version of consul${tag.slice(0, 10)}, and rejects only a downgrade`, async () => {
        const live = { ...edited, image: `hashicorp/consul${tag}` };
        pods.set(1, live);

        pods.reportedVersion = "2.1.1";
        await rejects(runHook({ stored: live, live, desired: changed }), /downgrade Consul from 2\.1\.1 to 1\.22\.3/);

        pods.reportedVersion = "1.22.3";
        await runHook({ stored: live, live, desired: changed });
      });
    }

    it("lets a refresh revert an image that no pod runs", async () => {
      pods.set(1, { ...edited, state: "no image" });

      await runHook({ stored: edited, live: edited, desired: applied });
    });

    it("does not take the tag of a custom image for Consul's version", async () => {
      const custom = { revision: "a", image: "example/consul-hardened:5.0.0" };
      pods.set(1, custom);

      await runHook({ stored: custom, live: custom, desired: { ...custom, revision: "b" } });
    });

    it("accepts a revert after `kubectl rollout undo`, and a change after `kubectl rollout restart`", async () => {
      await runHook({ stored: changed, live: applied, desired: applied });

      const restarted = { ...applied, annotations: { "kubectl.kubernetes.io/restartedAt": "1" } };
      await runHook({ stored: applied, live: restarted, desired: changed });
    });
  });

  describe("after the provider has applied a template", () => {
    const applied = { revision: "b", image: "hashicorp/consul:1.22.3", annotations: { team: "platform" } };
    const drift = /changed outside Pulumi[^]*pulumi up --refresh/;
    let apiServer: FakeApiServer;
    let outputs: Parameters<PodRollout["converge"]>[1];

    const converge = () =>
      resolveIfKnown(createRollout({ kubeconfig: apiServer.kubeconfig }).converge("done", outputs, applied));

    beforeEach(async () => {
      pods.template = applied;
      apiServer = await pods.listen();
      const { spec } = await readStatefulSet(pods.ref);
      outputs = { metadata: { name: "consul-server", namespace: "consul", uid: "1" }, spec };
    });
    afterEach(() => apiServer.close());

    for (const [change, previous] of Object.entries({
      files: { revision: "a" },
      image: { image: "hashicorp/consul:1.22.2" },
      annotations: { annotations: {} },
    })) {
      it(`fails, and replaces no pod, if \`kubectl rollout undo\` has restored the previous ${change}`, async () => {
        pods.template = { ...applied, ...previous };

        await rejects(converge(), drift);
        deepEqual(pods.log, []);
      });
    }

    it("fails if the change is undone during the rollout", async () => {
      pods.onRequest = () => {
        if (pods.deleted.length > 0) pods.template = { ...applied, revision: "a" };
      };

      await rejects(converge(), drift);
    });

    for (const key of ["kubectl.kubernetes.io/restartedAt", "redeploy-timestamp"]) {
      it(`accepts a second restart with the annotation ${key}, if the state has that of the first`, async () => {
        pods.template = { ...applied, annotations: { ...applied.annotations, [key]: "1" } };
        outputs = { ...outputs, spec: (await readStatefulSet(pods.ref)).spec };
        pods.template = { ...applied, annotations: { ...applied.annotations, [key]: "2" } };

        await converge();

        deepEqual(pods.deleted, [2, 0, 1]);
      });
    }
  });

  it("names a rule that it removes from the policy discovery", async () => {
    pods.outputs["remote/consul/acl-drift.sh"] = JSON.stringify({ Name: "discovery", Rules: 'operator = "read"' });

    await resolveIfKnown(createRollout().converge("done", {}, {}));

    match(messages.join(), /removes these rules from it: `operator = "read"`/);
  });

  it("applies ACL policies and tokens through a shell in a server pod", async () => {
    await resolveIfKnown(createRollout().converge("done", {}, {}));

    deepEqual(pods.log, ["host/shared/acl.sh"]);
    const script = renderPlainCommand(pods.commands[0] ?? []);
    ok(script.includes(aclObjects[0]?.content ?? "none"));
    match(script, /ACL_OWNER='consul-alicloud:servers' sh -s -- "\$secrets"/);
  });

  it("removes stale credentials, unless an agent still uses them", async () => {
    const cleanUp = () => resolveIfKnown(createRollout().retireCredentials("done"));

    await cleanUp();
    match(pods.log.join(), /^remote\/consul\/stale-credentials\.sh \S+$/);

    pods.outputs["remote/consul/stale-credentials.sh"] = "key\n";
    await cleanUp();
    match(pods.log.at(-1) ?? "", /^host\/shared\/acl\.sh; remote\/consul\/keyring\.sh only$/);

    pods.outputs["remote/consul/outdated-nodes.sh"] = "node-7\n";
    await cleanUp();
    match(messages.at(-1) ?? "", /old gossip key, token or CA: node-7\. The old keys and tokens were kept/);
  });

  for (const gossipGeneration of [1, 2]) {
    it(`postpones the cleanup if gate.skip lists every server, at generation ${gossipGeneration}`, async () => {
      pods.outputs["remote/consul/stale-credentials.sh"] = "key\n";

      await resolveIfKnown(createRollout({ skip: listPodNames(3), gossipGeneration }).retireCredentials("done"));

      deepEqual(pods.log, []);
      match(messages.at(-1) ?? "", /agent tokens were kept.*Clear that list/);
    });
  }
});
