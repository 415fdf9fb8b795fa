import { deepEqual, equal, ok } from "assert/strict";
import { parseArgs } from "util";
import { runFixture } from "../../cli/offline/fixtures";
import { useCleanups } from "../support/runner/cleanup";
import { kubectlDeletes } from "../support/docs/tested-commands";
import { Kube, startKubeOrSkip } from "../support/system/kube";
import { buildZonalVolumes, isKubernetesObject, Manifest, realNodes } from "../support/system/kube-objects";
import { disableAddOns } from "../support/program/edit";

// Runs the documented `kubectl delete` commands against a real API server with the dev stack's objects. kubectl is not
// available, so the test parses each command and sends the same API requests. The local suite covers the commands that
// run in containers.

/** `kubectl [-n NAMESPACE] delete KIND [NAME] [-l LABELS] [--cascade=POLICY] [--now]` */
function parseDeleteCommand(command: string) {
  const { values, positionals } = parseArgs({
    args: command.split(" ").slice(1),
    options: {
      namespace: { type: "string", short: "n", default: "default" },
      labels: { type: "string", short: "l" },
      cascade: { type: "string", default: "background" },
      now: { type: "boolean" },
    },
    allowPositionals: true,
  });

  const [verb, kind = "", name] = positionals;
  equal(verb, "delete");
  return { kind, name, ...values };
}

const apiVersions: Readonly<Record<string, string>> = {
  pvc: "v1 PersistentVolumeClaim",
  pod: "v1 Pod",
  daemonset: "apps/v1 DaemonSet",
  statefulset: "apps/v1 StatefulSet",
  namespace: "v1 Namespace",
};

const propagationPolicies: Readonly<Record<string, string>> = {
  background: "Background",
  foreground: "Foreground",
  orphan: "Orphan",
};

describe("documented kubectl delete commands on a real API server", function () {
  this.timeout("3m");
  let kube: Kube;
  const defer = useCleanups();

  before(async function () {
    kube = await startKubeOrSkip(this);
    defer(() => kube.stop());
    const { resources } = await runFixture("dev", (config) => {
      config["consul:backups"] = "{}";
      config["consul:springDiscovery"] = "none";
      disableAddOns(config);
      config["consul:apps"] = JSON.stringify([{ name: "orders", namespace: "shop" }]);
    });

    const objects = resources.filter(isKubernetesObject).map(({ inputs }) => inputs as unknown as Manifest);
    const shop: Manifest = { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } };
    // The legacy cluster's agents (docs/contributing/test-coverage.md). Only the names matter here.
    const labels = { app: "consul", component: "client" };

    const legacyDaemonSet = {
      apiVersion: "apps/v1",
      kind: "DaemonSet",
      metadata: { name: "consul-client", namespace: "consul" },
      spec: {
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: { containers: [{ name: "consul", image: "consul:1.6.1" }] } },
      },
    } as Manifest;

    await kube.apply([
      ...buildZonalVolumes("alicloud-disk-topology-alltype", "20Gi", 2),
      shop,
      ...objects,
      legacyDaemonSet,
    ]);
    await kube.waitFor("the claims and pods exist", async () => {
      ok((await listMatching({ kind: "pvc", namespace: "consul" })).length >= 3);
      const listPodNames = await listMatching({ kind: "pod", namespace: "consul", labels: "component=client" });
      equal(listPodNames.length, realNodes.length);
    });
  });

  const resolveType = (kind: string) => {
    const [apiVersion = "", name = ""] = (apiVersions[kind] ?? "").split(" ");
    return { apiVersion, kind: name };
  };

  async function listMatching({ kind, namespace, labels }: { kind: string; namespace: string; labels?: string }) {
    const { apiVersion, kind: name } = resolveType(kind);
    const found = await kube.objects.list(
      apiVersion,
      name,
      namespace,
      undefined,
      undefined,
      undefined,
      undefined,
      labels,
    );
    return found.items;
  }

  /** Sends the command's API requests. @returns the names of the deleted objects */
  async function runDelete(command: string): Promise<string[]> {
    const { kind, name, namespace, labels, cascade, now } = parseDeleteCommand(command);
    const graceSeconds = now ? 1 : undefined;
    const objects =
      name === undefined ? await listMatching({ kind, namespace, labels }) : [{ metadata: { name, namespace } }];
    for (const { metadata } of objects) {
      const object = {
        ...resolveType(kind),
        metadata: kind === "namespace" ? { name } : { name: metadata?.name, namespace },
      };
      await kube.objects.delete(object, undefined, undefined, graceSeconds, undefined, propagationPolicies[cascade]);
    }

    return objects.map(({ metadata }) => metadata?.name ?? "").sort();
  }

  it("orphans the legacy agent pods when their DaemonSet is deleted, and then deletes them one at a time", async () => {
    const listPodNames = async () =>
      (await listMatching({ kind: "pod", namespace: "consul", labels: "component=client" })).map(
        ({ metadata }) => metadata?.name ?? "",
      );

    const before = await listPodNames();
    deepEqual(await runDelete(kubectlDeletes.daemonSet), ["consul-client"]);

    await kube.waitFor("the DaemonSet is deleted", async () => {
      const remaining = await listMatching({ kind: "daemonset", namespace: "consul" });
      ok(!remaining.some(({ metadata }) => metadata?.name === "consul-client"));
    });

    deepEqual((await listPodNames()).sort(), before.sort());
    const [first = ""] = before;
    await runDelete(kubectlDeletes.agentPod.replace("POD-OF-ONE-NODE", first));
    await kube.waitFor("one pod is deleted and not replaced", async () => {
      deepEqual((await listPodNames()).sort(), before.filter((name) => name !== first).sort());
    });
  });

  it("deletes the servers and their claims, and keeps the claim with the snapshots", async () => {
    const namespace = "consul";
    deepEqual(await runDelete(kubectlDeletes.statefulSet), ["consul-server"]);

    // kubectl waits until the object is gone. With foreground deletion, that is after its pods.
    await kube.waitFor("the StatefulSet is deleted", async () => {
      equal((await listMatching({ kind: "statefulset", namespace })).length, 0);
    });
    equal((await listMatching({ kind: "pod", namespace, labels: "app.kubernetes.io/component=server" })).length, 0);

    deepEqual(
      await runDelete(kubectlDeletes.serverClaims),
      [0, 1, 2].map((i) => `data-consul-server-${i}`),
    );
    await kube.waitFor("only the snapshots' claim is left", async () => {
      const names = (await listMatching({ kind: "pvc", namespace })).map(({ metadata }) => metadata?.name);
      deepEqual(names, ["consul-snapshots"]);
    });
  });

  it("deletes the namespace with everything in it", async () => {
    deepEqual(await runDelete(kubectlDeletes.namespace), ["consul"]);
    await kube.waitFor("the namespace is terminating", async () => {
      const [consul] = (await kube.objects.list("v1", "Namespace")).items.filter(
        ({ metadata }) => metadata?.name === "consul",
      );
      ok(consul?.metadata?.deletionTimestamp !== undefined || consul === undefined);
    });
  });
});
