import { deepEqual, match } from "assert/strict";
import { parseChanges } from "../../../policy/parse-changes";
import { listEffects } from "../../../policy/effects";
import { formatReport } from "../../../policy/report";

const createUrn = (component: string, type: string, name: string) =>
  `urn:pulumi:prod::consul::consul:index:${component}$${type}::${name}`;

const changeInstance = (op: string, server: string) => ({
  op,
  urn: createUrn("EcsServers", "alicloud:ecs/instance:Instance", `consul-${server}`),
  diffReasons: ["tags"],
});

const updateWorkload = (component: string, before: unknown, after: unknown) => ({
  op: "update",
  urn: createUrn(
    component,
    `kubernetes:apps/v1:${component === "KubernetesServers" ? "StatefulSet" : "DaemonSet"}`,
    "a",
  ),
  oldState: { inputs: { spec: before } },
  newState: { inputs: { spec: after } },
});

const updateSecret = (component: string) => ({
  op: "update",
  urn: createUrn(component, "kubernetes:core/v1:Secret", "a"),
});

function describeEffects(steps: readonly object[], messages: readonly string[] = []): string[] {
  const digest = { steps, diagnostics: messages.map((message) => ({ message: `${message}\n`, severity: "info" })) };
  return listEffects(digest, parseChanges(digest)).map(({ subject, effect }) => `${subject}: ${effect}`);
}

const noServers = "Servers: none will stop, restart or reload";
const gatedOrder = "Servers do so one at a time, behind the quorum gate: each stops only while the others are healthy";
const noAgents = "Agents: none will stop, restart or reload";

describe("the effects in a pull request comment", () => {
  it("come before the resources", () => {
    const message = "consul-1: the instance will stop and start (instanceType, a_b.json)\n";
    const digest = { steps: [changeInstance("update", "consul-1")], diagnostics: [{ message }] };
    const changes = parseChanges(digest);

    match(
      formatReport({ stack: "prod", changes, effects: listEffects(digest, changes) }),
      /#### What the update does\n\n- \*\*consul-1:\*\* the instance will stop and start \(instanceType, a_b\.json\)\. Servers do so one at a time, behind the quorum gate.*\n- \*\*Agents:[^]*\| update \|/,
    );
  });

  it("group the instances by what the program logged", () => {
    const steps = ["consul-1", "consul-2", "consul-3"].map((server) => changeInstance("update", server));
    const messages = [
      "consul-3: Consul will reload (server.json)",
      "info: consul-2: Consul will restart, the instance keeps running",
      "consul-1: Consul will reload (server.json)",
      "consul-contents: 1 changed\n    consul-1: Consul will do what this value says",
    ];

    deepEqual(describeEffects(steps, messages), [
      "consul-1, consul-3: Consul will reload (server.json)",
      `consul-2: Consul will restart, the instance keeps running. ${gatedOrder}`,
      noAgents,
    ]);
  });

  it("never call a changed instance unaffected", () => {
    const steps = ["create", "delete", "replace", "update"].map((op, i) => changeInstance(op, `s${i}`));

    deepEqual(describeEffects(steps), [
      "consul-s0: will be created",
      "consul-s1: will be deleted",
      "consul-s2: will be replaced",
      `consul-s3: may stop or restart. The preview does not show which. ${gatedOrder}`,
      noAgents,
    ]);
  });

  it("tell a restart of pods from a reload", () => {
    const [before, after] = [{ template: { image: "1" } }, { template: { image: "2" } }];

    deepEqual(describeEffects([updateWorkload("KubernetesAgents", before, after), updateSecret("KubernetesServers")]), [
      "Server pods: will reload, without a restart",
      "Agents: will restart on every node",
    ]);
    deepEqual(describeEffects([updateWorkload("NodeCache", before, after), updateSecret("KubernetesAgents")]), [
      noServers,
      "Agents: will reload, without a restart",
      "Cache pods: will be replaced on every node",
    ]);
    deepEqual(describeEffects([updateWorkload("KubernetesAgents", before, { ...before, minReadySeconds: 5 })]), [
      noServers,
      noAgents,
    ]);
    deepEqual(
      describeEffects([updateWorkload("KubernetesServers", { ...before, replicas: 3 }, { ...after, replicas: 5 })]),
      ["Server pods: will restart, one at a time, and their number will change from 3 to 5", noAgents],
    );
  });

  it("do not guess if Pulumi masks the pod template", () => {
    for (const spec of ["[secret]", { template: { image: "[secret]" } }]) {
      match(
        describeEffects([updateWorkload("KubernetesAgents", spec, spec)]).join("\n"),
        /Agents: may stop or restart/,
      );
    }
  });
});
