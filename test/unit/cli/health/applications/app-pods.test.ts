import type { V1Pod } from "@kubernetes/client-node";
import { deepEqual, equal, match } from "assert/strict";
import type { Instance, Registrations } from "../../../../../cli/health/applications/catalog";
import { findUnconnectedPods } from "../../../../../cli/health/applications/labelled-pods";
import { findWrongRegistrations } from "../../../../../cli/health/applications/registrations";
import { tokenEnvironment } from "../../../../../components/kubernetes/apps/app-access";
import { buildControllerFields } from "../../../../../components/kubernetes/apps/app-environment";
import { containerHooks } from "../../../../../components/kubernetes/apps/app-hooks";
import { appLabel, injectedGateAnnotation, roleLabel, workerRole } from "../../../../../lib/apps/injection";
import { readinessGate } from "../../../../../lib/controller/runtime/config";
import { buildLabels } from "../../../../../lib/kubernetes/labels";

const nodeAddress = "10.0.0.1";
const address = "10.244.0.1";
const shop = { name: "shop", tokens: { "orders-consul-token": ["orders"] }, logins: [] };
const env = tokenEnvironment({ secretName: "orders-consul-token", key: "token" });
const instance = { nodeAddress, service: "orders", id: "orders", address, port: 8080, isPassing: true };
const labels = { [appLabel]: "orders", "pod-template-hash": "7d9" };
const injected = [{ name: "orders", namespace: "shop", drainSeconds: 10 }];
const httpProbe = { httpGet: { path: "/health", port: 8080 } };

/** The API server sends JSON, and not an instance of the client's class. */
const toPod = (pod: object): V1Pod => JSON.parse(JSON.stringify(pod)) as V1Pod;

function buildOwnPod(component: string, ip: string, { namespace = "consul", ready = "True" } = {}): V1Pod {
  const status = { podIPs: [{ ip }], conditions: [{ type: "Ready", status: ready }] };
  return toPod({ metadata: { name: component, namespace, labels: buildLabels(component) }, status });
}

function buildPod(spec: object, status: object = {}, metadata: object = {}): V1Pod {
  const ownerReferences = [{ apiVersion: "", kind: "ReplicaSet", name: "orders-7d9", uid: "orders", controller: true }];
  return toPod({
    metadata: { name: "orders-1", namespace: "shop", ownerReferences, ...metadata },
    spec: { containers: [], ...spec },
    status: { hostIP: nodeAddress, podIP: address, podIPs: [{ ip: address }], ...status },
  });
}

function find(
  pods: readonly V1Pod[],
  isFollowed: boolean,
  instances: readonly Instance[] = [],
  changes: Partial<Registrations> = {},
): string[] {
  return findWrongRegistrations({
    stackName: "prod",
    consulNamespace: "consul",
    apps: [],
    injected: [],
    followed: isFollowed ? [shop] : [],
    instances,
    pods: [buildOwnPod("agent", nodeAddress), ...pods],
    ...changes,
  });
}

describe("a Spring pod that hangs", () => {
  function isNamed(
    containers: readonly object[],
    controller?: "True" | "False",
    changes: Partial<Instance> = {},
  ): boolean {
    const pod = buildPod({ containers: containers.map((container, i) => ({ name: `c${i}`, ...container })) });
    const controllers = controller ? [buildOwnPod("controller", "10.244.0.9", { ready: controller })] : [];
    const instances = [{ ...instance, hasOnlySpringHeartbeat: true, ...changes }];

    const found = find([pod, ...controllers], controller !== undefined, instances);
    return found.some((message) => message.startsWith("nothing would notice if the pod shop/orders-1 hung"));
  }

  it("is named if it has no probe, unless Consul sends it requests", () => {
    equal(isNamed([{ env }]), true);
    equal(isNamed([{ env }], "True"), true);
    equal(isNamed([{ env }], "True", { hasOnlySpringHeartbeat: false }), false);
  });

  it("is not named if it has the hooks or a liveness probe of its own", () => {
    equal(isNamed([{ env, ...containerHooks }]), false);
    equal(isNamed([{ env, livenessProbe: httpProbe }]), false);
  });

  it("is covered by its readiness probe only if a running controller can repeat that", () => {
    const probed = [{ env, readinessProbe: httpProbe }];
    deepEqual(
      { running: isNamed(probed, "True"), down: isNamed(probed, "False"), disabled: isNamed(probed) },
      { running: false, down: true, disabled: true },
    );

    equal(isNamed([{ env, readinessProbe: { exec: { command: ["true"] } } }], "True"), true);
    equal(isNamed([{ env, readinessProbe: { httpGet: { port: 8080, host: "other" } } }], "True"), true);
    equal(isNamed(probed, "True", { service: "not-in-its-token" }), true);
  });

  it("is not covered by the probes of a sidecar", () => {
    const sidecarProbe = { httpGet: { port: 15021 } };
    equal(isNamed([{ env }, { livenessProbe: sidecarProbe, readinessProbe: sidecarProbe }], "True"), true);
  });

  it("is found by its host port if it registers its node's address", () => {
    const containers = [{ env, ports: [{ containerPort: 8080, hostPort: 8080 }] }];
    equal(isNamed(containers, undefined, { address: nodeAddress }), true);
    equal(isNamed(containers, undefined, { address: nodeAddress, port: 9090 }), false);
  });
});

describe("a pod that lists the readiness gate", () => {
  const { pod: spec } = buildControllerFields(5);

  it("is named, once for its workload, if no controller follows its namespace", () => {
    const pods = [buildPod(spec), buildPod(spec, {}, { name: "orders-2" })];

    match(find(pods, false).join("\n"), /^the pod shop\/orders-1 \(and 1 more .* no controller follows [^\n]*$/);
    deepEqual(find(pods, true), []);
    deepEqual(find([buildPod(spec, { phase: "Succeeded" }), buildPod({})], false), []);
  });

  it("needs only a new pod if the policy added it, and none if it is open", () => {
    const annotations = { [injectedGateAnnotation]: "true" };
    const conditions = [{ type: readinessGate, status: "True" }];

    match(find([buildPod(spec, {}, { annotations })], false).join(), /never becomes ready\. Delete the pods of /);
    deepEqual(find([buildPod(spec, { conditions }, { annotations })], false), []);
  });

  it("is left to the controller of another stack, if that has set the condition", () => {
    const other = buildOwnPod("controller", "10.244.0.9", { namespace: "staging" });
    const opened = buildPod(spec, { conditions: [{ type: readinessGate, status: "True" }] });

    equal(find([opened, other], false).length, 0);
    equal(find([opened], false).length, 1);
    equal(find([buildPod(spec), other], false).length, 1);
  });
});

describe("a registered pod without the readiness gate", () => {
  const instances = [{ ...instance, hasOnlySpringHeartbeat: false }];
  const spec = { containers: [{ name: "app", env }] };

  it("is named only while the controller follows it", () => {
    match(find([buildPod(spec)], true, instances).join(), /orders-1 is registered, but lacks .* Add the gate/);
    deepEqual(find([buildPod(spec)], false, instances), []);
    deepEqual(find([buildPod(spec)], true, []), []);
  });

  it("needs only a restart if it has the label", () => {
    match(
      find([buildPod(spec, {}, { labels })], true, instances, { injected }).join(),
      /rollout restart .* adds the gate$/,
    );
  });

  const exempt = {
    "gets the gate": buildPod({ ...spec, ...buildControllerFields(5).pod }),
    "uses the hooks": buildPod({ containers: [{ env, ...containerHooks }] }),
    "belongs to a Job": buildPod({ ...spec, restartPolicy: "Never" }),
    "is a worker": buildPod(spec, {}, { labels: { [roleLabel]: workerRole } }),
    "is terminating": buildPod(spec, {}, { deletionTimestamp: "2024-01-01T00:00:00Z" }),
  };
  for (const [reason, pod] of Object.entries(exempt)) {
    it(`is not named if it ${reason}`, () => deepEqual(find([pod], true, instances), []));
  }
});

describe("a labelled pod", () => {
  const orders = { name: "orders", namespace: "shop", services: ["orders"], drainSeconds: 10 };

  function explain(namespace: string, apps: Registrations["apps"], container = {}): string {
    const pod = buildPod({ containers: [container] }, {}, { labels: { [appLabel]: apps[0]?.name }, namespace });
    const registrations = { stackName: "prod", consulNamespace: "consul", followed: [], injected: [], instances: [] };
    return findUnconnectedPods({ ...registrations, apps, pods: [pod] })[0]?.fix ?? "";
  }

  it("is not named if it has the token or the environment, whatever added it", () => {
    for (const container of [{ env }, { envFrom: [{ configMapRef: { name: "orders-consul-access" } }] }]) {
      equal(explain("shop", [orders], container), "");
    }
  });

  it("gets a name that is free and valid if its own is taken", () => {
    const taken = { ...orders, name: "orders-web", namespace: undefined };
    match(explain("web", [orders, taken]), /add `{ name: orders-web-2, namespace: web, services: \[orders-web-2\] }`/);
    match(
      explain("web", [{ ...orders, name: "a".repeat(63), services: [] }]),
      /add `{ name: a{61}-2, namespace: web }`/,
    );
  });

  it("needs only another label once that application exists", () => {
    const preview = { ...orders, name: "orders-web", namespace: "web" };
    match(explain("web", [orders, preview]), /calls for orders: set the label and the service's name to orders-web /);
  });
});

describe("a pod whose application drains for 20 s", () => {
  const apps = [{ name: "orders", namespace: "shop", services: ["orders"], drainSeconds: 20 }];
  const instances = [{ ...instance, hasOnlySpringHeartbeat: false }];
  const run = (...command: string[]) => ({ exec: { command } });

  function explain(preStop: object | undefined, spec = {}): string | undefined {
    const containers = [
      { name: "sidecar", lifecycle: { preStop: { sleep: { seconds: 60 } } } },
      { name: "app", env, lifecycle: { preStop } },
    ];
    const pod = buildPod({ ...buildControllerFields(20).pod, containers, ...spec });
    return /, but its (.*?)\. /.exec(find([pod], true, instances, { apps }).join())?.[1];
  }

  it("is not named if it sleeps as long, or has the hooks", () => {
    const hooks = [{ sleep: { seconds: 20 } }, run("/bin/sleep", "1m"), run("sh", "-c", "sleep 15s; a; sleep 5.5")];
    for (const preStop of [...hooks, containerHooks.lifecycle.preStop]) equal(explain(preStop), undefined);
  });

  it("is named if its hook is shorter, unknown or missing, although a sidecar sleeps", () => {
    equal(explain(run("sh", "-c", "sleep 19")), "container app sleeps for 19 s in preStop");
    equal(explain(undefined), "container app has no preStop hook");

    for (const preStop of [run("/stop.sh"), run("sh", "-c", "sleep $DELAY"), { httpGet: { port: 8080 } }]) {
      equal(explain(preStop), "container app has a preStop hook that shows no sleep");
    }
  });

  it("is named if it has no grace period", () => {
    equal(explain(undefined, { terminationGracePeriodSeconds: 0 }), "grace period is 0 s");
  });
});
