import assert from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { ProgramRun } from "../../cli/offline/run-program";
import type { AppAccess } from "../../components/kubernetes/apps/app-access";
import { deriveAccessorId } from "../../lib/consul/acl/objects";
import { buildControllerRules } from "../../lib/controller/rules";
import { listFollowedNamespaces } from "../../settings/blocks/controller";
import { pickConnection, readManualPod } from "../support/docs/manual-deployment";
import { editConfigBlock } from "../support/program/edit";
import {
  findResource,
  getResource,
  listResources,
  listValidAccessorIds,
  readSecretData,
} from "../support/program/resources";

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
    const { readinessGates, terminationGracePeriodSeconds, lifecycle } = pickConnection(readManualPod("orders"));
    const pod = { readinessGates, terminationGracePeriodSeconds };
    const { controller } =
      readApps(await runWith(true, { apps: [{ ...apps[0], drainSeconds: undefined }] })).orders ?? {};

    assert.deepEqual({ pod, container: { lifecycle } }, controller);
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

  it("gets a new token with the agents, and revokes the old one once its pods have been replaced", async () => {
    const rotated = await runWith(true, { tokens: { agentGeneration: 2 } });
    const isDeclared = (run: ProgramRun) =>
      listValidAccessorIds(rotated).includes(deriveAccessorId(readToken(run) ?? ""));
    assert.deepEqual({ old: isDeclared(on), current: isDeclared(rotated) }, { old: false, current: true });

    const { inputs, options } = getResource(rotated, "consul-access-grants-revoke");
    assert.notDeepEqual(inputs, getResource(on, "consul-access-grants-revoke").inputs);
    assert.ok(options.dependsOn.some((urn) => urn.endsWith("Deployment::consul-controller")));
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
