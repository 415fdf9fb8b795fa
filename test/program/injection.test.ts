import { deepEqual, equal, ok } from "assert/strict";
import { FixtureRun, runFixture } from "../../cli/offline/fixtures";
import { readPolicyApps } from "../../lib/apps/injection-policy";
import { applyToJson, Change } from "../support/program/setting-changes";

const apps = [
  { name: "orders", namespace: "shop", preset: "spring", drainSeconds: 25 },
  { name: "reports", namespace: "shop" },
  { name: "edge", namespace: "web", services: ["edge"] },
  { name: "billing", services: ["billing"] },
];

async function listObjects(change: Change): Promise<FixtureRun["resources"]> {
  const agents = { controller: { enabled: true }, injection: { enabled: true } };
  const { resources } = await runFixture("prod-agents", (config) => applyToJson(config, { agents, apps, ...change }));
  return resources.filter(({ type }) => type.includes("admissionregistration"));
}

function readDrains([policy]: FixtureRun["resources"]): string | undefined {
  ok(policy);
  const { variables } = policy.inputs.spec as { variables: { name: string; expression: string }[] };
  return variables.find(({ name }) => name === "drains")?.expression.replace("[request.namespace]", "");
}

describe("consul:agents.injection", () => {
  it("covers each application with a namespace, and drains those that can register", async () => {
    const objects = await listObjects({});

    deepEqual(
      objects.map(({ type }) => type.split("/")[1]),
      [
        "v1:MutatingAdmissionPolicy",
        "v1:MutatingAdmissionPolicyBinding",
        "v1:ValidatingAdmissionPolicy",
        "v1:ValidatingAdmissionPolicyBinding",
      ],
    );
    equal(readDrains(objects), '{"shop":{"orders":25,"reports":0},"web":{"edge":10}}');
    deepEqual(readPolicyApps(objects[0]?.inputs.spec), [
      { name: "orders", namespace: "shop", drainSeconds: 25 },
      { name: "reports", namespace: "shop", drainSeconds: undefined },
      { name: "edge", namespace: "web", drainSeconds: 10 },
    ]);
  });

  it("drains none without the controller", async () => {
    const objects = await listObjects({ agents: { injection: { enabled: true } } });

    equal(readDrains(objects), '{"shop":{"orders":0,"reports":0},"web":{"edge":0}}');
  });

  it("creates nothing by default, or until an application has a namespace", async () => {
    deepEqual(await listObjects({ agents: {} }), []);
    deepEqual(await listObjects({ apps: [{ name: "billing" }] }), []);
  });
});
