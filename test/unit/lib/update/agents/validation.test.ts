import { deepEqual, equal } from "assert/strict";
import { Agent } from "../../../../../lib/update/agents/plan";
import { PodPhase } from "../../../../../lib/update/agents/pod-status";
import { isDecided, judgePod, NodeResult, selectNodes } from "../../../../../lib/update/agents/validation";
import { buildValidationJob } from "../../../../../lib/update/agents/validation-job";
import { Pod } from "../../../../../lib/kubernetes/pod";

function createPod(state: object, status: Pod["status"] = {}): Pod {
  const metadata = { name: "p", uid: "", resourceVersion: "", creationTimestamp: "2024-01-01T00:00:00Z" };
  const containerStatuses = [{ name: "validate", state }];
  return { metadata, spec: { containers: [] }, status: { ...status, containerStatuses } };
}

describe("agent validation", () => {
  it("runs on reachable nodes whose agent is running, ready ones first", () => {
    const agent = (node: string, phase: PodPhase, nodeReady = true) => ({ node, nodeReady, pod: { phase } }) as Agent;
    const broken = [agent("lost", "ready", false), agent("crashing", "error")];

    deepEqual(selectNodes(broken), []);
    deepEqual(selectNodes([...broken, agent("a", "unready"), agent("b", "ready")]), ["b", "a"]);
  });

  it("reports Consul's error at once, and a failed pull only if it lasts", () => {
    const message = "skipping file ca.pem\nConfig validation failed:\n\t* invalid config key foo\n\n";
    deepEqual(judgePod(createPod({ terminated: { exitCode: 1, message } }, { phase: "Failed" }), true), {
      outcome: "failed",
      detail: "Config validation failed: * invalid config key foo",
    });

    const pulling = createPod({ waiting: { reason: "ErrImagePull", message: "not found" } });
    equal(judgePod(pulling, true).outcome, "pending");
    deepEqual(judgePod(pulling, false), { outcome: "failed", detail: "ErrImagePull: not found" });
  });

  it("does not blame the change for a full node, an eviction, a rejected pod or a slow pull", () => {
    const pods = [
      createPod({}, { phase: "Failed", reason: "OutOfpods" }),
      createPod({ terminated: { exitCode: 137 } }, { phase: "Failed", reason: "Evicted" }),
      undefined,
      createPod({ waiting: { reason: "ContainerCreating" } }),
    ];
    deepEqual(
      pods.map((pod) => judgePod(pod, false).outcome),
      ["inconclusive", "inconclusive", "inconclusive", "pending"],
    );
  });

  it("waits for other nodes after one failure, but not after two or after a pass", () => {
    const decide = (...outcomes: NodeResult["outcome"][]) => isDecided(outcomes.map((outcome) => ({ outcome })));

    equal(decide("failed", "inconclusive", "pending"), false);
    equal(decide("failed", "failed", "pending"), true);
    equal(decide("failed", "passed", "pending"), true);
    equal(decide("failed"), true);
  });

  it("has the agent's files, but not its data, ports or priority", () => {
    const config = { name: "config", configMap: { name: "new" } };
    const template = {
      spec: {
        priorityClassName: "system-node-critical",
        initContainers: [{ name: "prepare-data" }],
        containers: [{ name: "consul", ports: [{ containerPort: 8500 }] }],
        volumes: [config, { name: "data", hostPath: { path: "/var/lib/consul-agent" } }],
      },
    };
    const job = buildValidationJob(template, { name: "j", node: "n", labels: {}, deadlineSeconds: 1 });
    const { volumes, priorityClassName, initContainers, containers } = job.spec?.template.spec ?? {};

    deepEqual(volumes, [config, { name: "data", emptyDir: {} }]);
    deepEqual([priorityClassName, initContainers, containers?.[0]?.ports], [undefined, undefined, undefined]);
  });
});
