import assert from "assert/strict";
import type { Action } from "../../../../../lib/controller/runtime/action";
import { HealthObject, summarizeCatalog } from "../../../../../lib/controller/runtime/catalog";
import { NamespaceConfig, readinessGate } from "../../../../../lib/controller/runtime/config";
import type { Instance } from "../../../../../lib/controller/runtime/instance";
import { matchInstances } from "../../../../../lib/controller/runtime/match";
import { NodeView, planActions } from "../../../../../lib/controller/runtime/plan";
import { summarizePod } from "../../../../../lib/controller/runtime/pod";
import type { ContainerObject } from "../../../../../lib/controller/runtime/pod-object";
import type { Surroundings } from "../../../../../lib/controller/runtime/substitutes";
import {
  buildContainer,
  buildPodObject,
  ContainerState,
  httpProbe,
  Owner,
  PodState,
  shop,
} from "../../../../support/controller/pod-objects";

const now = 10_000_000;
const hostIp = "10.0.0.1";
const running = { startedAt: now - 3_600_000 };
const unready = { ...running, ready: false };
const exited = { hasExited: true };
const probed = buildContainer("orders", { readinessProbe: httpProbe });

function buildPod(n: number, state: ContainerState, fields: Partial<PodState> = {}, container = probed): PodState {
  return { name: `pod-${n}`, hostIp, ip: `10.1.0.${n}`, containers: [[container, state]], ...fields };
}

function buildInstance(n: number, fields: Partial<Instance> = {}): Instance {
  const instance = { id: `orders-${n}`, service: "orders", address: `10.1.0.${n}`, port: 8080 };
  return { ...instance, tags: [], ownStatus: "passing", addedChecks: [], ...fields };
}

function withPortCheck(isPassing: boolean, hasResult = true): Instance {
  return buildInstance(1, { addedChecks: [{ id: "pod:port:10.1.0.1:8080:orders-1", isPassing, hasResult }] });
}

function describeAction(action: Action): string {
  if ("pod" in action) return `${action.type} ${action.pod.name}`;

  const { id } = action.match.instance;
  if (action.type === "deregister" || action.type === "expire-heartbeat") return `${action.type} ${id}`;
  if (action.type === "remove-check") return `remove ${action.checkId.split(":")[1]} of ${id}`;
  return `${action.check.isPassing ? "probe" : "hide"} ${id} by ${action.check.id.split(":")[1]}`;
}

function view(states: readonly PodState[], instances: readonly Instance[], config: NamespaceConfig = shop) {
  const pods = states.map((state) => summarizePod(buildPodObject(state), config));
  return { pods, matches: matchInstances(pods, instances) };
}

function buildEntry({ id, service, address, tags, ownStatus }: Instance, nodeIp = hostIp): HealthObject {
  const Checks = [{ CheckID: "own", ServiceID: id, Status: ownStatus, Output: "" }];
  return { Node: { Address: nodeIp }, Service: { ID: id, Service: service, Address: address, Tags: tags }, Checks };
}

/** By default, the catalog agrees with the agent. */
function planNode(node: NodeView, changes: Partial<Surroundings> = {}): string[] {
  const surroundings: Surroundings = {
    observeCatalog: () => summarizeCatalog(node.matches.map(({ instance }) => buildEntry(instance))),
    observeAgent: () => true,
    isWatching: () => true,
    isOwnNode: (ip) => ip === hostIp,
    ...changes,
  };
  return planActions([node], surroundings, new Map(), now).flat().map(describeAction);
}

function plan(...args: Parameters<typeof view>): string[] {
  return planNode(view(...args));
}

/** Plans for the second state of the pods, after the controller has seen the first. */
function planChange(before: readonly PodState[], after: readonly PodState[], instances: readonly Instance[]): string[] {
  const { pods } = view(after, []);
  return planNode({ pods, matches: matchInstances(pods, instances, view(before, instances).matches) });
}

function buildCondition(type: string, msAgo: number): NonNullable<PodState["conditions"]>[number] {
  return { type, status: "False", lastTransitionTime: new Date(now - msAgo).toISOString() };
}

describe("the controller's plan", () => {
  const one = [buildInstance(1)];
  const two = [...one, buildInstance(2)];
  const withHeartbeat = [buildInstance(1, { heartbeatCheckId: "service:orders-1" })];

  describe("for a dead container", () => {
    it("hides even the only replica", () => {
      assert.deepEqual(plan([buildPod(1, exited)], one), ["hide orders-1 by port"]);
    });

    it("hides a restarted container that is ready before it listens, until its port is open", () => {
      const restartedAgo = (ms: number) => [
        buildPod(1, { startedAt: now - ms, restartCount: 1 }, {}, buildContainer("orders")),
      ];

      assert.deepEqual(plan(restartedAgo(1000), one), ["hide orders-1 by port"]);
      assert.deepEqual(plan(restartedAgo(60_000), [withPortCheck(false)]), []);
      assert.deepEqual(plan(restartedAgo(60_000), [withPortCheck(true)]), ["remove port of orders-1"]);
      assert.deepEqual(plan(restartedAgo(301_000), [withPortCheck(false)]), ["remove port of orders-1"]);
    });

    it("does not hide what a TCP connection cannot bring back", () => {
      const udp = buildContainer("orders", { ports: [{ containerPort: 8080, protocol: "UDP" }] });
      assert.deepEqual(plan([buildPod(1, exited, {}, udp)], one), []);
      assert.deepEqual(plan([buildPod(1, exited, {}, buildContainer("orders"))], [buildInstance(1, { port: 0 })]), []);
    });

    it("hides a UDP instance with its readiness probe", () => {
      const udp = { ...probed, ports: [{ containerPort: 53, protocol: "UDP" }] };
      assert.deepEqual(plan([buildPod(1, exited, {}, udp)], [buildInstance(1, { port: 53 })]), [
        "hide orders-1 by readiness",
      ]);
    });

    it("deregisters only after the pod has ended and the agent has found the port closed", () => {
      const evicted = [buildPod(1, running, { phase: "Failed" })];

      assert.deepEqual(plan([buildPod(1, exited)], [withPortCheck(false)]), []);
      assert.deepEqual(plan(evicted, one), ["probe orders-1 by port"]);
      assert.deepEqual(plan(evicted, [withPortCheck(false, false)]), []);
      assert.deepEqual(plan(evicted, [withPortCheck(false)]), ["deregister orders-1"]);
    });

    describe("whose address another pod may get", () => {
      const alive = [buildPod(1, running)];
      const evicted = (msAgo: number) => [buildPod(1, { ...exited, finishedAt: now - msAgo }, { phase: "Failed" })];

      it("does not wait for a closed port if it has seen the pod end", () => {
        assert.deepEqual(planChange(alive, evicted(1000), one), ["hide orders-1 by port", "deregister orders-1"]);
        assert.deepEqual(planChange(alive, evicted(1000), [withPortCheck(true)]), ["deregister orders-1"]);
      });

      it("removes no check of an instance that it deregisters", () => {
        const addedChecks = [{ id: "pod:terminating:pod-1:orders-1", isPassing: false, hasResult: true }];

        assert.deepEqual(planChange(alive, evicted(1000), [buildInstance(1, { addedChecks })]), [
          "hide orders-1 by port",
          "deregister orders-1",
        ]);
      });

      it("does not deregister what a later pod may have registered", () => {
        assert.deepEqual(planChange(evicted(1000), evicted(1000), [withPortCheck(true)]), []);
        assert.deepEqual(planChange(alive, evicted(11_000), [withPortCheck(true)]), []);
      });

      it("expires the heartbeat once no container of the pod will run again", () => {
        const expires = (after: readonly PodState[]) =>
          planChange(alive, after, withHeartbeat).includes("expire-heartbeat orders-1");

        assert.deepEqual(
          {
            evicted: expires(evicted(60_000)),
            stopped: expires([buildPod(1, exited, { isTerminating: true })]),
            draining: expires([buildPod(1, running, { isTerminating: true })]),
            crashed: expires([buildPod(1, exited)]),
          },
          { evicted: true, stopped: true, draining: false, crashed: false },
        );
      });
    });

    it("finishes what an earlier process began for a pod that it never saw", () => {
      const addedChecks = [{ id: "pod:terminating:other:orders-1", isPassing: false, hasResult: true }];

      assert.deepEqual(plan([], [buildInstance(1, { addedChecks })]), [
        "hide orders-1 by port",
        "remove terminating of orders-1",
      ]);
      assert.deepEqual(plan([], [withPortCheck(false)]), ["deregister orders-1"]);
      assert.deepEqual(plan([], [withPortCheck(true)]), ["remove port of orders-1"]);
    });
  });

  describe("for unready replicas", () => {
    function countHidden(unreadyCount: number, readyCount: number, unreadyForMs = 1000): number {
      const states = [
        ...Array<ContainerState>(unreadyCount).fill(unready),
        ...Array<ContainerState>(readyCount).fill(running),
      ];
      return plan(
        states.map((state, i) =>
          buildPod(i, state, {
            conditions: state === unready ? [buildCondition("ContainersReady", unreadyForMs)] : [],
          }),
        ),
        states.map((_, i) => buildInstance(i)),
      ).length;
    }

    it("hides at most half, and none if all are unready", () => {
      assert.deepEqual(
        { oneOfTwo: countHidden(1, 1), twoOfThree: countHidden(2, 1), fiveOfSix: countHidden(5, 1) },
        { oneOfTwo: 1, twoOfThree: 1, fiveOfSix: 3 },
      );
      assert.deepEqual({ oneOfOne: countHidden(1, 0), fourOfFour: countHidden(4, 0) }, { oneOfOne: 0, fourOfFour: 0 });
    });

    it("does not count one that has been unready since it started", () => {
      assert.equal(countHidden(4, 2, now - running.startedAt), 4);
    });

    it("hides at once one that was ready, but not a new one that is waiting for its first probe", () => {
      const pods = (state: ContainerState) => [buildPod(1, state), buildPod(2, running)];

      assert.deepEqual(planChange(pods(running), pods(unready), two), ["hide orders-1 by readiness"]);
      assert.deepEqual(plan(pods(unready), two), ["probe orders-1 by readiness"]);
    });

    it("does not count a replica that is in maintenance mode, dead or terminating", () => {
      const both = [buildInstance(1), buildInstance(2)];
      const inMaintenance = [buildInstance(1), buildInstance(2, { ownStatus: "critical" })];

      assert.deepEqual(plan([buildPod(1, unready), buildPod(2, running)], inMaintenance), []);
      assert.deepEqual(plan([buildPod(1, unready), buildPod(2, exited)], both), ["hide orders-2 by port"]);
      assert.deepEqual(plan([buildPod(1, unready), buildPod(2, running, { isTerminating: true })], both), []);
    });

    it("does not hide one whose probe the agent cannot repeat", () => {
      const withCommand = buildContainer("orders", { readinessProbe: { periodSeconds: 2 } });
      const pods = [buildPod(1, unready, {}, withCommand), buildPod(2, running)];
      assert.deepEqual(plan(pods, [buildInstance(1), buildInstance(2)]), []);
    });

    it("ignores the node controller's opinion of a lost node, even once it evicts the pods", () => {
      const lost = { type: "Ready", status: "False" };
      const evicted = { type: "DisruptionTarget", status: "True", reason: "DeletionByTaintManager" };
      const planWith = (fields: Partial<PodState>) =>
        plan([buildPod(1, running, fields), buildPod(2, running)], [buildInstance(1), buildInstance(2)]);

      assert.deepEqual(planWith({ conditions: [lost] }), []);
      assert.deepEqual(planWith({ conditions: [lost, evicted], isTerminating: true }), []);
      assert.deepEqual(planWith({ conditions: [{ ...lost, status: "True" }, evicted], isTerminating: true }), [
        "hide orders-1 by terminating",
      ]);
    });
  });

  describe("for a container that is about to stop", () => {
    const pods = [buildPod(1, running, { isTerminating: true }), buildPod(2, running)];
    const addedChecks = [{ id: "pod:terminating:uid-pod-1-x:orders-1", isPassing: false, hasResult: true }];
    const hidden = view(pods, [buildInstance(1, { addedChecks }), buildInstance(2)]);
    const hide = ["hide orders-1 by terminating"];

    const losses: Record<string, Partial<Surroundings>> = {
      "is not in the catalog": { observeCatalog: () => new Map() },
      "has a warning": {
        observeCatalog: () => summarizeCatalog([buildEntry(buildInstance(2, { ownStatus: "warning" }))]),
      },
      "is on a node that does not respond": { observeAgent: () => false },
      "cannot be watched": { isWatching: () => false },
    };
    for (const [loss, changes] of Object.entries(losses)) {
      it(`leaves it to callers if the other instance ${loss}`, () => {
        assert.deepEqual(planNode(view(pods, two), changes), []);
        assert.deepEqual(planNode(hidden, changes), ["remove terminating of orders-1"]);
      });
    }

    it("changes nothing until the catalog and the other agent have responded", () => {
      for (const changes of [{ observeCatalog: () => undefined }, { observeAgent: () => undefined }]) {
        assert.deepEqual([...planNode(view(pods, two), changes), ...planNode(hidden, changes)], []);
      }
    });

    it("needs another instance with each of its tags", () => {
      const planWith = (tags: string[]) =>
        plan(pods, [buildInstance(1, { tags: ["primary"] }), buildInstance(2, { tags })]);
      assert.deepEqual({ other: planWith(["replica"]), same: planWith(["v2", "primary"]) }, { other: [], same: hide });
    });

    it("accepts an instance on a VM", () => {
      const observeCatalog = () => summarizeCatalog([buildEntry(buildInstance(9), "10.9.0.1")]);
      assert.deepEqual(planNode(view(pods, one), { observeCatalog }), hide);
    });

    it("drains the run that OpenKruise will stop, and not the next one", () => {
      for (const type of ["InPlaceUpdateReady", "KruisePodReady"]) {
        const planWith = (state: ContainerState) =>
          plan([buildPod(1, state, { conditions: [buildCondition(type, 9000)] }), buildPod(2, running)], two);
        assert.deepEqual(
          { old: planWith(running), next: planWith({ startedAt: now - 1000, restartCount: 1 }) },
          { old: hide, next: [] },
        );
      }
    });
  });

  describe("for an instance with a tag that no other has", () => {
    const tagged = [buildInstance(1, { tags: ["version=1"] }), buildInstance(2, { tags: ["version=2"] })];
    const owned = (kind: Owner["kind"], revision: number, name = "orders"): Owner => ({ kind, name, revision });

    function listHiddenStates(owner: Owner | undefined, otherOwner: Owner | undefined): string[] {
      const states = {
        cold: buildPod(1, unready, { owner }),
        "cold and terminating": buildPod(1, unready, { owner, isTerminating: true }),
        unready: buildPod(1, unready, { owner, conditions: [buildCondition("ContainersReady", 1000)] }),
        terminating: buildPod(1, running, { owner, isTerminating: true }),
      };
      return Object.entries(states)
        .filter(([, pod]) => plan([pod, buildPod(2, running, { owner: otherOwner })], tagged).length > 0)
        .map(([state]) => state);
    }

    for (const kind of ["Deployment", "Rollout", "CloneSet", "ReplicaSet"] as const) {
      it(`accepts any pod of the same ${kind}`, () => {
        for (const revision of [1, 2]) {
          const hidden = listHiddenStates(owned(kind, 1), owned(kind, revision));
          assert.deepEqual(hidden, ["cold", "cold and terminating", "unready", "terminating"]);
        }
      });
    }

    const distinct: Record<string, readonly Owner[]> = {
      "in a StatefulSet": [owned("StatefulSet", 1), owned("StatefulSet", 1)],
      "in a DaemonSet": [owned("DaemonSet", 1), owned("DaemonSet", 1)],
      "between Deployments": [owned("Deployment", 1), owned("Deployment", 1, "orders-canary")],
      "between ReplicaSets": [owned("ReplicaSet", 1, "orders-a"), owned("ReplicaSet", 1, "orders-b")],
      "between a Deployment and a Rollout of one name": [owned("Deployment", 1), owned("Rollout", 2)],
      "between bare pods": [],
    };
    for (const [place, [owner, otherOwner]] of Object.entries(distinct)) {
      it(`hides it ${place} only if it has never been ready`, () => {
        assert.deepEqual(listHiddenStates(owner, otherOwner), ["cold", "cold and terminating"]);
      });
    }

    it("does not accept a Deployment of the same name in another namespace", () => {
      const pods = ["shop", "preview"].map((namespace, i) => {
        const pod = buildPodObject(buildPod(i + 1, running, { owner: owned("Deployment", 1), isTerminating: i === 0 }));
        return summarizePod({ ...pod, metadata: { ...pod.metadata, namespace } }, shop);
      });
      assert.deepEqual(planNode({ pods, matches: matchInstances(pods, tagged) }), []);
    });
  });

  it("does not query the catalog while nothing can be hidden", () => {
    const observeCatalog = () => assert.fail("queried");
    for (const state of [running, unready]) {
      assert.deepEqual(planNode(view([buildPod(1, state), buildPod(2, state)], two), { observeCatalog }), []);
    }
  });

  describe("for an address", () => {
    it("leaves alone the live pod that has an evicted pod's address", () => {
      const pods = [buildPod(1, exited, { phase: "Failed" }), buildPod(2, running, { ip: "10.1.0.1" })];
      assert.deepEqual(plan(pods, one), []);
    });

    it("checks an instance that a new pod has inherited", () => {
      const before = view([buildPod(1, running)], one);
      const { pods } = view(
        [buildPod(2, { startedAt: now - 20_000 }, { ip: "10.1.0.1" }, buildContainer("orders"))],
        [],
      );
      const matches = matchInstances(pods, one, before.matches);
      assert.deepEqual(planNode({ pods, matches }), ["probe orders-1 by port"]);
    });

    it("gives a finished pod without a known token only what it had while it ran", () => {
      const job = (phase: string) => [buildPod(1, running, { phase }, { name: "job" })];
      const { pods } = view(job("Succeeded"), []);
      const countMatches = (before: PodState[]) => matchInstances(pods, one, view(before, one).matches).length;

      assert.deepEqual({ new: countMatches([]), own: countMatches(job("Running")) }, { new: 0, own: 1 });
    });

    it("leaves alone a service that the pod cannot register", () => {
      assert.deepEqual(plan([buildPod(1, exited)], [buildInstance(1, { service: "stock" })]), []);
    });

    it("takes a login's service from its service account", () => {
      const config = { ...shop, tokens: {}, logins: [{ serviceAccounts: [] }] };
      const asAccount = (serviceAccountName: string) => [buildPod(1, exited, { spec: { serviceAccountName } })];

      assert.deepEqual(plan(asAccount("orders"), one, config), ["hide orders-1 by port"]);
      assert.deepEqual(plan(asAccount("stock"), one, config), []);
    });

    it("needs a declared port on the host network", () => {
      const onHost = { ip: hostIp, spec: { hostNetwork: true } };
      const declared = buildContainer("orders", { ports: [{ containerPort: 8080, hostPort: 8080 }] });
      const instances = [buildInstance(1, { address: hostIp }), buildInstance(2, { address: hostIp, port: 9090 })];

      assert.deepEqual(plan([buildPod(1, exited, onHost)], instances), []);
      assert.deepEqual(plan([buildPod(1, exited, onHost, declared)], instances), ["hide orders-1 by port"]);
    });
  });

  describe("for several containers", () => {
    const sidecar: ContainerObject = { name: "sidecar", readinessProbe: { tcpSocket: { port: 9000 } } };
    const planFor = (containers: PodState["containers"], instances = one) =>
      plan([buildPod(1, running, { containers }), buildPod(2, running)], [...instances, buildInstance(2)]);

    it("ignores a sidecar that is unready or dead", () => {
      assert.deepEqual(
        planFor([
          [buildContainer("orders"), running],
          [sidecar, unready],
        ]),
        [],
      );
      assert.deepEqual(
        planFor([
          [buildContainer("orders"), running],
          [sidecar, exited],
        ]),
        [],
      );
    });

    it("follows the container with the port, and not the one that registers it", () => {
      const server = { name: "server", ports: [{ containerPort: 8080 }] };
      assert.deepEqual(
        planFor([
          [buildContainer("orders"), exited],
          [server, running],
        ]),
        [],
      );
      assert.deepEqual(
        planFor([
          [buildContainer("orders"), running],
          [server, exited],
        ]),
        ["hide orders-1 by port"],
      );
    });

    it("hides only the instance of the container that died", () => {
      const instances = [...one, buildInstance(1, { id: "stock-1", service: "stock", port: 8081 })];
      assert.deepEqual(
        planFor(
          [
            [buildContainer("orders"), running],
            [buildContainer("stock"), exited],
          ],
          instances,
        ),
        ["hide stock-1 by port"],
      );
    });

    it("expires the heartbeat behind a proxy only if no probe can tell, and the exited container sent it", () => {
      const planExit = (app: ContainerObject, other: ContainerObject) => {
        const pods = (state: ContainerState) => [
          buildPod(1, running, {
            containers: [
              [app, state],
              [other, running],
            ],
          }),
        ];
        return planChange(pods(running), pods(exited), withHeartbeat);
      };
      const app = buildContainer("orders", { ports: [{ containerPort: 8080 }] });
      const proxy = { name: "istio-proxy" };

      assert.deepEqual(planExit(app, proxy), ["expire-heartbeat orders-1", "hide orders-1 by port"]);
      assert.deepEqual(planExit(probed, proxy), ["hide orders-1 by port", "hide orders-1 by readiness"]);
      assert.deepEqual(planExit(app, buildContainer("orders", proxy)), ["hide orders-1 by port"]);
      assert.deepEqual(planExit(app, sidecar), ["hide orders-1 by port"]);
    });

    it("lets the agent decide if the spec does not tell", () => {
      assert.deepEqual(
        planFor([
          [{ name: "app" }, running],
          [sidecar, exited],
        ]),
        ["probe orders-1 by port"],
      );
    });
  });

  describe("for the readiness gate", () => {
    const gated = (status?: string, containers?: PodState["containers"]) => [
      buildPod(1, running, {
        hasGate: true,
        conditions: status ? [{ type: readinessGate, status }] : [],
        ...(containers && { containers }),
      }),
    ];

    it("opens it for a passing instance, and never closes it again", () => {
      assert.deepEqual(plan(gated(), []), ["close-gate pod-1"]);
      assert.deepEqual(plan(gated("False"), [buildInstance(1, { ownStatus: "warning" })]), []);
      assert.deepEqual(plan(gated("False"), one), ["open-gate pod-1"]);
      assert.deepEqual(plan(gated("True"), []), []);
    });

    it("waits for an instance of each token", () => {
      const pods = gated("False", [
        [buildContainer("orders"), running],
        [buildContainer("stock"), running],
      ]);

      assert.deepEqual(plan(pods, one), []);
      assert.deepEqual(plan(pods, [...one, buildInstance(1, { id: "stock-1", service: "stock" })]), [
        "open-gate pod-1",
      ]);
    });

    it("does not take the previous container's heartbeat for this one's", () => {
      const planRestart = (msAgo: number) =>
        planChange(
          gated("False"),
          gated("False", [[probed, { startedAt: now - msAgo, restartCount: 1 }]]),
          withHeartbeat,
        );

      assert.deepEqual(
        { early: planRestart(15_000), late: planRestart(31_000) },
        { early: [], late: ["open-gate pod-1"] },
      );
    });
  });
});
