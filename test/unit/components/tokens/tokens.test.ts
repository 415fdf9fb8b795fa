// What a stack's updates do to the tokens in Consul. The mocks call a hook as the engine does: if the inputs have changed.
// test/engine/app-tokens.test.ts has the real engine, and test/local/grants.test.ts a real server.
import { DaemonSet } from "@pulumi/kubernetes/apps/v1/daemonSet";
import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { mock } from "node:test";
import timers, { setImmediate } from "timers/promises";
import { FixtureProviders } from "../../../../cli/offline/fixtures";
import { connectToCluster } from "../../../../components/kubernetes/cluster/cluster";
import { resolveIfKnown } from "../../../../components/pulumi/resolve-output";
import { getRun } from "../../../../components/pulumi/run";
import { isSelected } from "../../../../components/pulumi/selection";
import { createTokens } from "../../../../components/tokens/tokens";
import { shortDigest } from "../../../../lib/consul/config/secrets";
import { getName, StoredResource } from "../../../../lib/state/cluster-state";
import { NonRetryableError } from "../../../../lib/transport/transport";
import { createAddOns } from "../../../../stacks/applications";
import { FakeAclStore } from "../../../support/fakes/acl-store";
import { describeResource, describeState, parseAgentSettings } from "../../../support/fakes/preflight";

interface Update {
  readonly apps?: readonly object[];
  readonly environment?: string;
  /** The controller's token changes with it. The controller is enabled if this is set. */
  readonly agentToken?: string;
  /** Whether Prometheus has a token, which also changes with `agentToken`. */
  readonly scrapes?: boolean;
  readonly rollout?: () => Promise<unknown>;
  /** Gives the stack servers of its own, which are healthy once this has resolved. */
  readonly boot?: () => Promise<unknown>;
  readonly flags?: readonly string[];
  /** Is called when the provider creates or changes a resource. */
  readonly onChange?: (name: string) => unknown;
}

const orders = { name: "orders", namespace: "shop", services: ["orders"] };
const billing = { name: "billing", services: ["billing"] };

describe("the tokens of an agent stack", () => {
  let consul: FakeAclStore;
  let state: Map<string, StoredResource>;
  let warnings: string[];

  beforeEach(() => {
    [consul, state] = [new FakeAclStore(), new Map<string, StoredResource>()];
    for (const method of ["log", "error"] as const) mock.method(console, method, () => undefined);
    mock.method(console, "warn", (message: string) => warnings.push(message));
  });
  afterEach(() => {
    mock.restoreAll();
    getRun().hasFakeServers = false;
  });

  /** @returns the current token of each holder, and the options of each declared resource */
  async function up({
    apps = [orders],
    environment = "dev",
    agentToken,
    scrapes,
    rollout,
    boot,
    flags = [],
    onChange,
  }: Update = {}) {
    warnings = [];
    const deployed = Promise.resolve(describeState([...state.values()]));
    const declared = new Map<string, pulumi.ResourceOptions>();
    const providers = new FixtureProviders();

    async function newResource(args: pulumi.runtime.MockResourceArgs) {
      const { type, name, custom } = args;
      const inputs = JSON.parse(JSON.stringify(args.inputs)) as Record<string, unknown>;
      const resource = describeResource(type, name, { inputs });

      if (
        JSON.stringify(state.get(name)?.inputs) !== JSON.stringify(inputs) &&
        isSelected(getRun().cli, resource.urn)
      ) {
        const hooks = (declared.get(name)?.hooks?.beforeUpdate ?? []) as pulumi.ResourceHook[];
        for (const hook of hooks) await hook.callback({} as pulumi.ResourceHookArgs);
        await onChange?.(name);
        state.set(name, resource);
      }

      if (type.startsWith("kubernetes:")) {
        // An object without a name is replaced by one with another.
        const metadata = {
          name: `${name}-${shortDigest(JSON.stringify(inputs))}`,
          uid: "1",
          ...(inputs.metadata as object),
        };
        return { id: name, state: { ...args.inputs, metadata } as object };
      }
      return custom ? providers.resource(args) : { id: undefined, state: {} };
    }

    await pulumi.runtime.setMocks({ newResource, call: () => ({}) }, "consul", "team", false, "organization");
    getRun().hasFakeServers = true;
    Object.assign(getRun().cli, { args: ["up", ...flags] });

    const settings = parseAgentSettings(
      { apps, environment, ...(scrapes && { monitoring: {} }) },
      { controller: { enabled: agentToken !== undefined } },
    );
    const record: pulumi.ResourceTransformation = ({ name, opts }) => void declared.set(name, opts);
    const scope = { name: "consul", opts: { transformations: [record] } };
    const context = {
      settings: boot ? ({ ...settings, servers: { platform: "ecs" } } as typeof settings) : settings,
      scope,
      deployed,
      cluster: settings.cluster && connectToCluster(settings, settings.cluster, scope),
    };

    const outputs = {
      serverUrls: pulumi.output(["https://10.0.0.1:8501"]),
      caCertificate: pulumi.output("CA"),
      managementToken: pulumi.output("management"),
      agentToken: pulumi.output(agentToken ?? ""),
      agentTokenGeneration: pulumi.output(2),
      datacenter: pulumi.output("dc1"),
      retryJoin: pulumi.output(["10.0.0.1"]),
    };
    const client = { send: consul.send, runScript: () => Promise.resolve("") };
    const created = pulumi.output<pulumi.Resource[]>([]);
    const servers = { outputs, created, ready: pulumi.output(boot?.()), connect: () => Promise.resolve(client) };
    const agents = {
      daemonSet: new DaemonSet("consul-agent", { spec: { selector: {}, template: {} } }),
      ready: pulumi.output(rollout?.()),
    };

    const access = createTokens(context, servers, agents);
    createAddOns(...([context, servers, access] as unknown as Parameters<typeof createAddOns>));

    const tokens = await resolveIfKnown(pulumi.output(access?.secrets ?? {}));
    await (pulumi.runtime as unknown as { waitForRPCs(): Promise<void> }).waitForRPCs();
    await setImmediate();
    await getRun().waitForTasks();
    return { tokens: tokens ?? {}, declared };
  }

  it("are valid before their Secret has them", async () => {
    const valid = new Map<string, string[]>();

    const { tokens } = await up({ onChange: (name) => valid.set(name, consul.listTokens("orders")) });

    deepEqual(valid.get("consul-access-orders"), [tokens.orders]);
  });

  it("wait for new agents to join", async () => {
    let inRollout: string[] | undefined;
    async function rollout(): Promise<void> {
      while (!state.has("consul-access-grants-attempt")) await setImmediate();
      for (let turn = 0; turn < 100; turn++) await setImmediate();
      inRollout = consul.listTokens("orders");
    }

    const { tokens } = await up({ rollout });

    deepEqual({ inRollout, after: consul.listTokens("orders") }, { inRollout: [], after: [tokens.orders] });
  });

  it("are revoked after a leak, even if the agents' rollout never finishes", async () => {
    await up();

    const apps = [{ ...orders, tokenGeneration: 2, revokeOldToken: true }];
    const { tokens } = await up({ apps, rollout: () => new Promise(() => undefined) });

    deepEqual(consul.listTokens("orders"), [tokens.orders]);
  });

  it("overlap during a rotation, until the old generation is revoked", async () => {
    const first = await up();
    const second = await up({ apps: [{ ...orders, tokenGeneration: 2 }] });
    deepEqual(consul.listTokens("orders"), [first.tokens.orders, second.tokens.orders]);

    await up({ apps: [{ ...orders, tokenGeneration: 2, revokedGeneration: 1 }] });
    deepEqual(consul.listTokens("orders"), [second.tokens.orders]);
  });

  it("are revoked with the last application", async () => {
    await up();
    await up({ apps: [] });

    deepEqual([...consul.objects.keys()], []);
  });

  it("return after Consul has lost them, and are not written otherwise", async () => {
    const { tokens } = await up();
    consul.writes = 0;
    await up();
    equal(consul.writes, 0);

    consul.objects.clear();
    await up();

    deepEqual(consul.listTokens("orders"), [tokens.orders]);
  });

  it("return after a data loss in a stack with servers, however long those take to boot", async () => {
    const { tokens } = await up({ boot: () => Promise.resolve() });
    consul.objects.clear();
    const gaveUp = Promise.withResolvers<undefined>();
    consul.fails = () => {
      gaveUp.resolve(undefined);
      throw new NonRetryableError("timed out");
    };

    await up({ boot: () => gaveUp.promise.then(() => (consul.fails = () => false)) });

    deepEqual({ valid: consul.listTokens("orders"), warnings }, { valid: [tokens.orders], warnings: [] });
  });

  it("are brought up to date after a restore, which revives revoked ones and lacks new ones", async () => {
    await up({ apps: [orders, billing], agentToken: "first" });
    const snapshot = new Map(consul.objects);
    const update = { apps: [{ ...orders, tokenGeneration: 2, revokedGeneration: 1 }], agentToken: "second" };
    const { tokens } = await up(update);

    consul.objects = snapshot;
    await up(update);

    deepEqual(
      ["orders", "billing", "consul-controller"].map((holder) => consul.listTokens(holder)),
      [[tokens.orders], [], [tokens["consul-controller"]]],
    );
    deepEqual(warnings, []);
  });

  it("lose a permission again that a restore has brought back", async () => {
    await up({ apps: [{ ...orders, kv: { read: ["withdrawn/"] } }] });
    const snapshot = new Map(consul.objects);
    await up();

    consul.objects = snapshot;
    await up();

    ok(!JSON.stringify([...consul.objects.values()]).includes("withdrawn/"));
  });

  for (const apps of [[orders], []]) {
    it(`are revoked again after a restore that lacks none of the ${apps.length} that remain`, async () => {
      await up({ apps: [orders, billing] });
      const snapshot = new Map(consul.objects);
      await up({ apps });

      consul.objects = snapshot;
      await up({ apps });

      deepEqual(consul.listTokens("billing"), []);
    });
  }

  describe("stay deleted, with a warning,", () => {
    const updates: Readonly<Record<string, Update>> = {
      "in an update without changes": {},
      "if the update adds an application": { apps: [orders, billing] },
      "if the update changes their rules": { apps: [{ ...orders, kv: { read: ["config/"] } }] },
    };
    for (const [title, update] of Object.entries(updates)) {
      it(title, async () => {
        await up();
        consul.delete("token", "orders");

        await up(update);

        deepEqual(consul.listTokens("orders"), []);
        match(warnings.join(), /deleted the token of orders, .* app-token orders --stack team`$/);
      });
    }

    it("if their policy was deleted too, until a rotation issues another one", async () => {
      await up();
      consul.delete("token", "orders");
      consul.delete("policy", "orders");
      await up();
      deepEqual(consul.listTokens("orders"), []);

      const { tokens } = await up({ apps: [{ ...orders, tokenGeneration: 2 }] });

      deepEqual({ valid: consul.listTokens("orders"), warnings }, { valid: [tokens.orders], warnings: [] });
    });

    it("that names the rotation of an add-on's token", async () => {
      await up({ agentToken: "first" });
      consul.delete("token", "consul-controller");

      await up({ agentToken: "first" });

      match(warnings.join(), /deleted the token of consul-controller, .* agent-token --stack team`$/);
    });
  });

  it("lose a rule that someone has added, with a warning that a removal in the settings does not get", async () => {
    await up({ apps: [{ ...orders, kv: { read: ["old/"] } }, billing] });
    consul.addRule("billing", 'key "hotfix" {\n  policy = "read"\n}');

    await up({ apps: [orders, billing] });

    equal(warnings.length, 1);
    match(warnings.join(), /policy app_\w+_billing, .* `key "hotfix" \{ policy = "read" \}`\. Put .* consul:apps/);
  });

  it("include that of Prometheus, whose previous one outlasts the change of its Secret by minutes", async () => {
    const first = await up({ agentToken: "first", scrapes: true });
    const pauses: { ms: number; valid: string[]; secret: unknown }[] = [];
    const readSecret = () => state.get("consul-access-consul-metrics");
    mock.method(timers, "setTimeout", (ms: number) => {
      if (ms > 0) pauses.push({ ms, valid: consul.listTokens("consul-metrics"), secret: readSecret() });
      return Promise.resolve();
    });

    const second = await up({ agentToken: "second", scrapes: true });

    const [old, current] = [first, second].map(({ tokens }) => tokens["consul-metrics"]);
    ok(old !== current);
    deepEqual(
      { pauses, after: consul.listTokens("consul-metrics") },
      { pauses: [{ ms: 180_000, valid: [old, current], secret: readSecret() }], after: [current] },
    );
  });

  it("are protected in prod, until the last one is revoked", async () => {
    const isProtected = async (apps: object[]) =>
      (await up({ environment: "prod", apps })).declared.get("consul-access-grants")?.protect;

    deepEqual(
      { withApp: await isProtected([orders]), without: await isProtected([]) },
      { withApp: true, without: false },
    );
  });

  it("come with the unused ServiceAccount only if the state has it, and unprotect that", async () => {
    const account = describeResource("kubernetes:core/v1:ServiceAccount", "consul-access-account", { protect: true });
    equal((await up({ environment: "prod" })).declared.has(getName(account)), false);

    state.set(getName(account), account);

    equal((await up({ environment: "dev" })).declared.get(getName(account))?.protect, false);
  });

  it("are not published by an update that leaves out the resource that applies them", async () => {
    await up({ apps: [billing] });

    await rejects(
      up({ apps: [{ ...billing, tokenGeneration: 2 }], flags: ["--exclude", "**::consul-access-grants"] }),
      /leaves out consul-access-grants, so Consul would reject the new token of billing/,
    );
  });

  it("do not fail an update with --target that publishes none", async () => {
    await up({ agentToken: "first" });
    consul.writes = 0;

    await up({
      agentToken: "second",
      apps: [{ ...orders, tokenGeneration: 2 }],
      flags: ["--target", "**::consul-agent"],
    });

    equal(consul.writes, 0);
  });

  describe("include the controller's, whose previous one", () => {
    const listTokens = () => consul.listTokens("consul-controller");

    it("is revoked once the controller has the new one, and no earlier", async () => {
      const first = await up({ agentToken: "first" });
      const valid = new Map<string, string[]>();

      const second = await up({ agentToken: "second", onChange: (name) => valid.set(name, listTokens()) });

      const [old, current] = [first, second].map(({ tokens }) => tokens["consul-controller"]);
      deepEqual(
        { inRollout: valid.get("consul-controller"), after: listTokens() },
        { inRollout: [old, current], after: [current] },
      );
    });

    it("is revoked by the next update if one has stopped in between", async () => {
      await up({ agentToken: "first" });
      await up({ agentToken: "second", flags: ["--exclude", "**::consul-access-grants-revoke"] });
      equal(listTokens().length, 2);

      const { tokens } = await up({ agentToken: "second" });

      deepEqual(listTokens(), [tokens["consul-controller"]]);
    });

    it("is revoked when the controller is turned off", async () => {
      await up({ agentToken: "first" });
      await up();

      deepEqual(listTokens(), []);
    });
  });
});
