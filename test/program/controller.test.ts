import type { V1Deployment } from "@kubernetes/client-node";
import assert from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../cli/project/paths";
import { runFixture } from "../../cli/offline/fixtures";
import { ProgramRun } from "../../cli/offline/run-program";
import type { AppAccess } from "../../components/kubernetes/apps/app-access";
import { buildControllerRules } from "../../lib/controller/rules";
import { listFollowedNamespaces } from "../../settings/controller";
import { editConfigBlock } from "../support/program/edit";
import { findResource, getResource, listResources, readSecretData } from "../support/program/resources";

const apps = [
  { name: "orders", namespace: "shop", preset: "spring", drainSeconds: 20 },
  { name: "reader", namespace: "reports" },
  { name: "billing", services: ["billing"] },
];

function runWith(enabled: boolean, settings: Record<string, unknown> = {}): Promise<ProgramRun> {
  return runFixture("staging", (config) => {
    delete config["consul:logins"];
    for (const [key, value] of Object.entries({ apps, ...settings })) config[`consul:${key}`] = JSON.stringify(value);
    editConfigBlock(config, "agents", (agents) => (agents.controller = enabled ? { enabled } : undefined));
  });
}

const readApps = ({ outputs }: ProgramRun) => outputs.apps?.value as Record<string, AppAccess>;
const readToken = (run: ProgramRun) => readSecretData(run, "consul-controller-secrets").token;

describe("consul:agents.controller", () => {
  let on: ProgramRun;
  before(async () => (on = await runWith(true)));

  it("is off by default, and adds one field to the output of each application that it follows", async () => {
    const off = await runWith(false);
    const controller = {
      pod: { readinessGates: [{ conditionType: "consul-alicloud/registered" }], terminationGracePeriodSeconds: 50 },
      container: { lifecycle: { preStop: { sleep: { seconds: 20 } } } },
    };

    assert.equal(findResource(off, "consul-controller"), undefined);
    assert.deepEqual(readApps(on), { ...readApps(off), orders: { ...readApps(off).orders, controller } });
  });

  it("outputs what the Deployment in the manual has, by default", async () => {
    const page = readFileSync(join(programDir, "docs/operations/applications.md"), "utf8");
    const deployment = parse(/^apiVersion: apps[^`]*/m.exec(page)?.[0] ?? "") as V1Deployment;
    const { containers: [container] = [], ...pod } = deployment.spec?.template.spec ?? {};
    const { controller } =
      readApps(await runWith(true, { apps: [{ ...apps[0], drainSeconds: undefined }] })).orders ?? {};

    assert.deepEqual({ pod, container: { lifecycle: container?.lifecycle } }, controller);
  });

  it("has a Role only where a pod can register a service", () => {
    const roles = listResources(on, "Role").filter(({ name }) => name.startsWith("consul-controller"));
    assert.deepEqual(
      roles.map(({ inputs }) => (inputs.metadata as { namespace: string }).namespace),
      ["shop"],
    );
  });

  it("does not run until there is such a pod", async () => {
    assert.equal(findResource(await runWith(true, { apps: apps.slice(1) }), "consul-controller"), undefined);
  });

  it("gets a new token with the agents, and the Job revokes the old one", async () => {
    const rotated = await runWith(true, { tokens: { agentGeneration: 2 } });
    const declared = JSON.stringify(readSecretData(rotated, "consul-access-secrets"));

    assert.deepEqual(
      { old: declared.includes(readToken(on) ?? ""), current: declared.includes(readToken(rotated) ?? "") },
      { old: false, current: true },
    );
  });

  it("keeps its old token until its pods have been replaced", () => {
    const describeJob = (name: string) => {
      const { inputs, options } = getResource(on, name);
      return {
        keepsOldToken: JSON.stringify(inputs).includes('"ACL_KEEP","value":"consul-controller"'),
        waitsForPods: options.dependsOn.some((urn) => urn.endsWith("Deployment::consul-controller")),
      };
    };

    assert.deepEqual(describeJob("consul-access-job"), { keepsOldToken: true, waitsForPods: false });
    assert.deepEqual(describeJob("consul-access-revoke-job"), { keepsOldToken: false, waitsForPods: true });
  });

  it("can write the services of its namespaces, and never a reserved one", () => {
    const kv = { read: [], write: [] };
    const listRules = (...namespaces: { namespace: string; serviceAccounts: string[]; services?: string[] }[]) =>
      buildControllerRules(
        listFollowedNamespaces({
          agents: { platform: "kubernetes", controller: { enabled: true } },
          apps: [
            { name: "orders", namespace: "shop", services: [], preset: "spring" },
            { name: "vm", services: ["vm"] },
          ],
          logins: { namespaces: namespaces.map((login) => ({ ...login, kv })) },
        }),
      );

    assert.deepEqual(
      listRules(
        { namespace: "pay", serviceAccounts: ["ledger"] },
        { namespace: "web", serviceAccounts: [], services: ["web-*"] },
      ),
      [
        'service "ledger" { policy = "write" }',
        'service "orders" { policy = "write" }',
        'service "orders-management" { policy = "write" }',
        'service_prefix "web-" { policy = "write" }',
        'node_prefix "" { policy = "read" }',
      ],
    );

    const open = listRules({ namespace: "web", serviceAccounts: [] });
    assert.ok(open.includes('service_prefix "" { policy = "write" }'));
    assert.ok(open.includes('service "consul" { policy = "read" }'));
    assert.ok(open.includes('service "consul-members" { policy = "read" }'));
  });
});
