/** The real Spring jar in the unedited chart from `helm create`, which has one replica. Only the label connects it. */
import type { V1Pod } from "@kubernetes/client-node";
import { setTimeout as sleep } from "timers/promises";
import { logToStderr } from "../../../../cli/tools/progress";
import { findTool } from "../../../../hack/tools/find";
import { isPodReady } from "../../e2e/kubectl";
import { findJavaHome, importSpringImages, springRepository, springTags } from "../../e2e/spring-jar";
import { Testbed } from "../../e2e/testbed";
import { appNamespace, resources } from "../../e2e/workload";
import { renderStarterChart } from "../../system/helm";
import { buildRotation } from "./reloads";
import { ClusterEvent, expectNoImpact, timeUntil } from "./scenario";
import { hasController, recreateStock } from "./stock";

/** The chart sets no requests. */
const limitRange = {
  apiVersion: "v1",
  kind: "LimitRange",
  metadata: { name: "stock", namespace: appNamespace },
  spec: { limits: [{ type: "Container", defaultRequest: resources.requests }] },
};

async function applyChart({ kubectl }: Testbed, tag: string): Promise<void> {
  const values = {
    // The testbed finds the pods by the second label.
    podLabels: { "consul-alicloud/app": "stock", app: "stock" },
    image: { repository: springRepository, tag },
    service: { port: 8080 },
    livenessProbe: { httpGet: { path: "/actuator/health/liveness" }, initialDelaySeconds: 300 },
    readinessProbe: { httpGet: { path: "/actuator/health/readiness" }, periodSeconds: 2, timeoutSeconds: 2 },
  };
  const helm = await findTool("helm", logToStderr);
  await kubectl.apply(...(await renderStarterChart(helm, { name: "stock", namespace: appNamespace, values })));
}

async function deployChart(testbed: Testbed): Promise<void> {
  await applyChart(testbed, springTags.working);
  await testbed.kubectl.waitForRollout(appNamespace, "deployment/stock");
}

const withChart: Omit<ClusterEvent, "name" | "inject"> = {
  appliesTo: (testbed) => hasController(testbed) && findJavaHome() !== undefined,
  async prepare(testbed) {
    await importSpringImages(testbed);
    await testbed.kubectl.apply(limitRange);
    await testbed.kubectl.run(["delete", "deployment/stock", "-n", appNamespace, "--cascade=foreground"]);
    await deployChart(testbed);
  },
  async cleanUp(testbed) {
    await recreateStock(testbed);
    await testbed.kubectl.run(["delete", "limitrange,service,serviceaccount", "stock", "-n", appNamespace]);
  },
  targets: expectNoImpact,
};

export const chartRollout: ClusterEvent = {
  ...withChart,
  name: "Rolling update of that jar in a Helm chart, with the label",
  async inject({ kubectl }) {
    await kubectl.restart(appNamespace, "deployment/stock");
    return {};
  },
};

export const chartWithBadImage: ClusterEvent = {
  ...withChart,
  name: "The Helm chart's new image does not register",
  async inject(testbed) {
    const listNames = async (filter: (pod: V1Pod) => boolean) =>
      (await testbed.kubectl.listPods(appNamespace, "app=stock")).filter(filter).map(({ metadata }) => metadata?.name);
    const passesProbe = ({ status }: V1Pod): boolean => status?.containerStatuses?.[0]?.ready === true;
    const readyBefore = await listNames(isPodReady);

    await applyChart(testbed, springTags.unregistered);
    const seconds = await timeUntil(async () => (await listNames(passesProbe)).length === 2, 300);
    await sleep(20_000);
    const readyAfter = await listNames(isPodReady);
    await deployChart(testbed);

    return {
      targets: {
        "the new pod passes its readiness probe": seconds !== undefined,
        "the rollout stalls": readyAfter.join() === readyBefore.join(),
      },
    };
  },
};

export const chartTokenRotation: ClusterEvent = {
  ...buildRotation("application token"),
  ...withChart,
  name: "Rotation of the Helm chart's token",
};
