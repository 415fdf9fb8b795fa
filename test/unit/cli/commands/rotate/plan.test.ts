import { deepEqual } from "assert/strict";
import { mock } from "node:test";
import { planRotation } from "../../../../../cli/commands/rotate/plan";
import type { Deployment } from "../../../../../cli/deployment/deployment";
import type * as deployerModule from "../../../../../cli/operation/create-deployer";
import type { Step } from "../../../../../cli/operation/steps";
import { parseAgentSettings, useFakeCluster } from "../../../../support/fakes/preflight";

describe("the plan of a rotation", () => {
  const cluster = useFakeCluster();

  let state: { resources: string[]; hasChanges: boolean };

  beforeEach(() => {
    state = { resources: ["consul-access-orders-1"], hasChanges: false };
    const deployer = {
      listResourceNames: () => Promise.resolve(state.resources),
      hasChanges: () => Promise.resolve(state.hasChanges),
    };
    const module = require("../../../../../cli/operation/create-deployer") as typeof deployerModule;
    mock.method(module, "createDeployer", () => Promise.resolve(deployer));
    mock.method(process.stderr, "write", () => true);
  });

  /** The plan reads the repository's stack file, and no step runs. */
  async function planSteps(app: object, pulumiConfig = {}): Promise<readonly Step[]> {
    const settings = parseAgentSettings({ apps: [app] });
    const deployment = {
      name: "staging-agents",
      settings,
      pulumiConfig,
      kubernetes: cluster.access(settings).getKubectlOptions,
    };

    const { steps } = await planRotation(deployment as Deployment, { credential: "app-token", appName: "orders" });
    return steps;
  }

  const listSteps = async (app: object, pulumiConfig = {}): Promise<string[]> =>
    (await planSteps(app, pulumiConfig)).map(({ title }) => title);

  it("restarts an application's pods before it revokes their token", async () => {
    deepEqual(await listSteps({ name: "orders", namespace: "shop" }), [
      "Issue a new token",
      "Restart the pods that use the Secret shop/orders-consul-token",
      "Revoke the old token",
    ]);
  });

  it("stops before the revocation if the application runs outside Kubernetes", async () => {
    deepEqual(
      (await planSteps({ name: "orders" })).map(({ actions }) => actions),
      [
        [
          "Pulumi.staging-agents.yaml: set apps[orders].tokenGeneration to 2",
          "Pulumi.staging-agents.yaml: set consul-alicloud:handOver to pending",
          "deploy staging-agents",
        ],
        ["Pulumi.staging-agents.yaml: remove consul-alicloud:handOver"],
      ],
    );
  });

  describe("once the new token of an application outside Kubernetes is in the state", () => {
    const app = { name: "orders", tokenGeneration: 2 };
    const handOver = ["Issue a new token", "Allow the next run to revoke the old tokens"];

    beforeEach(() => void state.resources.push("consul-access-orders-2"));

    it("revokes the old token if the first run has ended", async () => {
      deepEqual(await listSteps(app), ["Issue a new token", "Revoke the old token"]);
    });

    it("keeps the old token if the update has failed", async () => {
      state.hasChanges = true;
      deepEqual(await listSteps(app), handOver);
    });

    it("keeps the old token if the first run has not printed its instructions", async () => {
      deepEqual(await listSteps(app, { "consul-alicloud:handOver": "pending" }), handOver);
    });
  });
});
