import { deepEqual, equal, match } from "assert/strict";
import { AppAccess } from "../../../stacks/outputs";
import { DevStack } from "../../support/e2e/dev-stack";
import { images } from "../../support/e2e/images";
import { isPodReady } from "../../support/e2e/kubectl";
import { appNamespace, resources } from "../../support/e2e/workload";
import { eventually } from "../../support/harness/health";

// A part of dev-stack.test.ts. Each test continues from the state that the previous one left.

interface Instance {
  readonly Service: { readonly Address: string };
  readonly Checks: readonly { readonly CheckID: string }[];
}

export function defineHookTests(getStack: () => DevStack): void {
  let dev: DevStack;
  let access: AppAccess;

  const kubectl = (...args: string[]) => dev.cluster.kubectl.run(["-n", appNamespace, ...args]);

  async function listInstances(query = ""): Promise<Instance[]> {
    const url = `https://consul-api.consul.svc:8501/v1/health/service/stock${query}`;
    const json = await dev.exec("daemonset/consul-agent", "curl", "-sSf", "--cacert", "/consul/secrets/ca.pem", url);
    return JSON.parse(json) as Instance[];
  }

  /** @returns the pod's address, once it is ready */
  async function startPod(name: string): Promise<string | undefined> {
    const { environment, hooks, initContainer } = access;
    const env = [...environment, { name: "SPRING_APPLICATION_NAME", value: "stock" }];
    const container = { name, image: images.node, command: ["node", "/workload/stock.js"], env, resources, ...hooks };

    await dev.cluster.kubectl.apply({
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name, namespace: appNamespace, labels: { app: name } },
      spec: { initContainers: [{ ...initContainer, image: images.node }], containers: [container] },
    });

    const readAddress = async () => {
      const pods = await dev.cluster.kubectl.listPods(appNamespace, `app=${name}`);
      deepEqual(pods.map(isPodReady), [true]);
      return pods[0]?.status?.podIP;
    };
    return eventually(`${name} is not ready`, readAddress, 300);
  }

  before(async () => {
    dev = getStack();
    access = (JSON.parse(await dev.readOutput("apps")) as { stock: AppAccess }).stock;
  });

  it("gets the script from its ConfigMap, and is ready once it passes in Consul", async () => {
    const address = await startPod("first");

    match(await kubectl("exec", "first", "--", "sh", "-c", 'echo "$CONSUL_POD_HOOK"'), /enable_maintenance/);
    deepEqual(
      (await listInstances("?passing")).map(({ Service }) => Service.Address),
      [address],
    );
  });

  it("leaves discovery before it stops", async () => {
    // Instances of the earlier tests' workload may still be registered, although critical.
    const address = (await listInstances("?passing"))[0]?.Service.Address;
    const listOwn = async () => (await listInstances()).filter(({ Service }) => Service.Address === address);
    await kubectl("delete", "pod", "first", "--wait=false");

    await eventually("the instance was never in maintenance mode", async () => {
      match(JSON.stringify(await listOwn()), /_service_maintenance/);
    });
    await kubectl("wait", "--for=delete", "pod/first", "--timeout=120s");
    await eventually("the instance stays registered", async () => equal((await listOwn()).length, 0));
  });

  it("still starts after the ConfigMap has lost the script, until its own stack is updated", async () => {
    await dev.up({ "consul:springDiscovery": "none" });
    await startPod("second");

    equal(await kubectl("exec", "second", "--", "sh", "-c", 'printf %s "$CONSUL_POD_HOOK"'), "");
    await kubectl("delete", "pod", "second", "--now");
  });
}
