import { deepEqual, match, ok, rejects } from "assert/strict";
import * as pulumi from "@pulumi/pulumi";
import { describeMissingPod } from "../../../../lib/transport/pod-transport";
import { PodRollout } from "../../../../components/kubernetes/rollout";
import { Host, CommandResult, Transport } from "../../../../lib/transport/transport";
import { resolveOutput } from "../../../../components/resolve-output";
import { isQuorumProbe, createHealthySamples, summarizeCommand } from "../../../../cli/mocks/fake-cloud";
import { aclOwners, buildPolicy } from "../../../../lib/consul/acl";
import { Command, renderPlainCommand, podCertificateDates } from "../../../../lib/consul/commands";
import { listServerPods } from "../../../../lib/consul/pod/pod";
import { datesText } from "../../../support/quorum-samples";
import "../../../../cli/mocks/run-program"; // teaches the mock monitor about hooks

// What `up` asks and tells servers in pods. On real ones: test/local/kube-*.test.ts.

describe("the rollout of servers in pods", () => {
  const podNames = (count: number) => listServerPods(count, "").map(({ name }) => name);
  /** Pods that are there; each answers as a healthy voter, unless `problems` says something else. */
  let there: readonly string[];
  let problems: Readonly<Record<string, string>>;
  let behind: string;
  let unwanted: string;
  /** Seconds by which the nodes' clocks are behind. */
  let late: number;
  /** Seconds for which the servers' certificates are valid yet. */
  let left: number;
  /** What servers were told; looks are left out. */
  let told: string[];
  let commands: Command[];

  beforeEach(async () => {
    await pulumi.runtime.setMocks({ newResource: ({ name }) => ({ id: name, state: {} }), call: () => ({}) });
    [there, problems, behind, unwanted, late, left, told, commands] = [podNames(3), {}, "", "", 0, 9_000_000, [], []];
  });

  const { info, warn } = pulumi.log;
  const said: string[] = [];
  const say = (line: string) => Promise.resolve(void said.push(line));
  before(() => Object.assign(pulumi.log, { info: say, warn: say }));
  after(() => Object.assign(pulumi.log, { info, warn }));

  function answer({ name }: Host, command: Command): CommandResult {
    if (problems[name] !== undefined) return { problem: problems[name] };
    if (command === podCertificateDates) {
      const now = Math.floor(Date.now() / 1000) - late;
      return { output: datesText(now - 86_400, now + left, now) };
    }
    if (isQuorumProbe(command)) {
      const looks = createHealthySamples({ names: there, version: "1.22.3" }, name);
      return { output: looks.map((look) => `${JSON.stringify(look)}\n`).join("") };
    }
    commands.push(command);
    // Patterns and digests are left out.
    const text = summarizeCommand(command).replace(/ \S*[^\w/.;\s-]\S*| \w{30,}/g, "");
    told.push(text);
    if (text.startsWith("scripts/outdated-nodes.sh")) return { output: behind };
    return { output: text.startsWith("scripts/stale-credentials.sh") ? unwanted : "" };
  }

  const way = (count: number): Transport => ({
    names: podNames(count),
    list: () => {
      const all = [...new Set([...podNames(count), ...there])];
      const running = (name: string) => ({ id: name, name, status: "Running" });
      return Promise.resolve(all.map((name) => (there.includes(name) ? running(name) : describeMissingPod(name))));
    },
    run: (pods, command) => Promise.resolve(new Map(pods.map((pod) => [pod.id, answer(pod, command)]))),
  });

  const acl = [buildPolicy("agents", "Agents", aclOwners.cluster, ['node "" {}'])];
  function rollout({ count = 3, generation = 1, skip = [] as string[], waitMinutes = 0 } = {}): PodRollout {
    return new PodRollout({
      transport: way(count),
      pollIntervalMs: 1,
      settings: {
        version: "1.22.3",
        gossip: { generation, alsoAccepted: generation === 1 ? [] : [1], lifetimeDays: 1 },
        certificates: { caGeneration: 1, caAlsoTrusted: [], caDays: 1, serverDays: 1, renewDays: 1, warnDays: 1 },
        tokens: { agentGeneration: 1 },
        gate: { waitMinutes, skip },
      },
      trust: {
        servers: [],
        certificatesValidFrom: pulumi.output(new Date().toISOString()),
        caCertificate: pulumi.output("ca"),
        gossipKeys: pulumi.secret(["Zml4dHVyZQ=="]),
        agentToken: pulumi.secret("agent"),
        managementToken: pulumi.secret("management"),
        acl: pulumi.secret(acl),
      },
    });
  }

  it("begins once every server is well, and tells autopilot how many there are to be", async () => {
    await rollout().waitUntilSafeToRoll(rollout().target);
    deepEqual(told, ["instance/autopilot.sh 3"]);
  });

  it("does not wait for servers that are yet to be made, and counts those that are to leave", async () => {
    await rollout({ count: 5 }).waitUntilSafeToRoll({});
    there = podNames(5);
    await rollout({ count: 3 }).waitUntilSafeToRoll({});
    deepEqual(told, ["instance/autopilot.sh 5", "instance/autopilot.sh 3"]);
  });

  it("touches nothing while a server does not answer, and names the remedy", async () => {
    problems = { "consul-server-1": "no answer within 60 s" };
    await rejects(
      rollout().waitUntilSafeToRoll({}),
      /^Error: the servers are not updated after 0 minutes:\n {2}consul-server-1 does not answer \(no answer within 60 s\)\nPut that right/,
    );
    there = podNames(2);
    problems = {};
    await rejects(
      rollout().waitUntilSafeToRoll({}),
      /consul-server-2 has no machine: the StatefulSet consul-server has no pod/,
    );
    deepEqual(told, []);
  });

  it("goes on without servers that gate.skip names, and whatever they say where it names all", async () => {
    there = podNames(2);
    await rollout({ skip: ["consul-server-2"] }).waitUntilSafeToRoll({});
    deepEqual(told, ["instance/autopilot.sh 3"]);
    there = [];
    await rollout({ skip: podNames(3) }).waitUntilSafeToRoll({});
    match(said.at(-1) ?? "", /have not been told their number and the gossip keys: there is no machine to ask/);
  });

  it("waits for nodes that do not start with the new gossip key yet", async () => {
    behind = "node-7\n";
    const before = { "consul-gossip": "1+2" };
    await rejects(
      rollout({ generation: 2 }).waitUntilSafeToRoll(before),
      /do not start with the gossip keys .* yet: node-7/,
    );
    behind = "";
    told.length = 0;
    await rollout({ generation: 2 }).waitUntilSafeToRoll(before);
    deepEqual(told, ["scripts/outdated-nodes.sh", "scripts/keyring.sh use", "instance/autopilot.sh 3"]);
  });

  it("changes nothing where certificates are not valid yet by the clock of a node", async () => {
    late = 3600;
    await rejects(
      rollout().waitUntilSafeToRoll({}),
      /a clock that is ahead: they are valid from .* by the clock of consul-server-0/,
    );
    deepEqual(told, []);
  });

  it("changes nothing where certificates have expired, unless gate.skip names the servers", async () => {
    left = -1;
    await rejects(
      rollout().waitUntilSafeToRoll({}),
      /the certificates of consul-server-0, .* have expired, .* docs\/repair\.md/,
    );
    deepEqual(told, []);
    await rollout({ skip: podNames(3) }).waitUntilSafeToRoll({});
  });

  it("refuses a step that is too long, in the preview too, and asks nobody where no pod changes", async () => {
    const hook = rollout({ generation: 2 }).createUpdateHook("consul-server-step");
    const inputs = (annotations: object) => ({ metadata: { annotations }, spec: { replicas: 3 } });
    const call = (before: object) =>
      Promise.resolve(
        hook.callback({
          urn: "",
          id: "",
          name: "",
          type: "",
          oldInputs: inputs(before),
          newInputs: inputs({}),
        }),
      );
    await rejects(call({ "consul-gossip": "1" }), /the servers are not updated: no node knows gossip key 2 yet/);
    await call({ "consul-gossip": "1+2" });
    deepEqual(told, []);
  });

  it("puts policies and tokens in place by a pod's own shell", async () => {
    await resolveOutput(rollout().applyAclObjects("done"));
    deepEqual(told, ["scripts/acl.sh"]);
    const text = renderPlainCommand(commands[0] ?? []);
    ok(text.includes(acl[0]?.content ?? "none"));
    match(text, /ACL_OWNER='consul-alicloud:servers' sh -s -- "\$secrets"/);
  });

  it("takes away what no node needs any more, and keeps what an agent still needs", async () => {
    await resolveOutput(rollout().cleanUpOldSecrets("done"));
    match(told.join(), /^scripts\/stale-credentials\.sh \S+$/);
    told.length = 0;
    unwanted = "key\n";
    await resolveOutput(rollout().cleanUpOldSecrets("done"));
    match(told.at(-1) ?? "", /^scripts\/acl\.sh; scripts\/keyring\.sh only$/);
    behind = "node-7\n";
    await resolveOutput(rollout().cleanUpOldSecrets("done"));
    match(said.at(-1) ?? "", /earlier gossip key, token or authority: node-7\. What they need is kept/);
  });
});
