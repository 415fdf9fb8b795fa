import * as pulumi from "@pulumi/pulumi";
import { deepEqual, equal, match, notEqual, ok, rejects } from "assert/strict";
import { FixtureProviders, runFixture } from "../../cli/mocks/fixtures";
import { ProgramRun, runProgram } from "../../cli/mocks/run-program";
import { deriveAccessorId } from "../../lib/consul/acl";
import { getGrantOwner } from "../../lib/consul/applications";
import { appAccess, consulOutputs } from "../../stacks/outputs";
import { plain } from "../support/program/edit";

const billing = { name: "billing", services: ["billing"], kv: { read: ["config/billing/"] } };

/** The stacks that have servers on machines: without a cluster, and with one. */
const run = (apps: unknown, stack: "prod-servers" | "prod" = "prod-servers") =>
  runFixture(stack, (config) => {
    plain(config);
    config["consul:apps"] = JSON.stringify(apps);
  });
const grantsOf = ({ resources }: ProgramRun) => resources.find(({ type }) => type === "consul:index:Grants");
const valuesOf = ({ outputs }: ProgramRun) =>
  Object.fromEntries(Object.entries(outputs).map(([name, { value }]) => [name, value]));
type Tokens = Readonly<Record<string, string>>;

describe("applications outside Kubernetes", () => {
  it("get tokens without a cluster: a hook puts them in place, and no secret is shown", async () => {
    const made = await run([billing]);
    const { appTokens } = made.outputs;
    const { billing: token = "" } = appTokens?.value as Tokens;
    deepEqual([appTokens?.secret, made.outputs.apps?.secret], [true, false]);
    match(token, /^[0-9a-f-]{36}$/);
    const { inputs, secretInputs, options } = grantsOf(made) ?? {};
    deepEqual(secretInputs, []);
    deepEqual(options?.hooks, { BeforeCreate: ["consul-access-grants"], BeforeUpdate: ["consul-access-grants"] });
    equal(options.protect, true);
    const text = JSON.stringify(inputs);
    ok(text.includes(deriveAccessorId(token)) && text.includes('service \\"billing\\"'), text);
    ok(text.includes(`[${getGrantOwner({ project: "consul", stack: "prod-servers" })}]`));
    ok(!text.includes(token));
    ok(!made.resources.some(({ type }) => type.startsWith("kubernetes:")));
  });

  it("open no port of the servers, and leave the others their tokens", async () => {
    const ports = ({ resources }: ProgramRun) =>
      resources.filter(({ name }) => name.startsWith("consul-https-")).map(({ name }) => name);
    deepEqual(ports(await run([billing])), ports(await runFixture("prod-servers", plain)));
  });

  it("have a new token for a new generation, the old one valid until it is revoked; all may leave the list", async () => {
    const tokensIn = async (app: object) => {
      const made = await run([app]);
      const grants = grantsOf(made)?.inputs.grants as { AccessorID?: string }[];
      const current = deriveAccessorId((made.outputs.appTokens?.value as Tokens).billing ?? "");
      return { current, valid: grants.flatMap(({ AccessorID }) => AccessorID ?? []) };
    };
    const first = await tokensIn(billing);
    const second = await tokensIn({ ...billing, tokenGeneration: 2 });
    notEqual(second.current, first.current);
    deepEqual(second.valid, [second.current, first.current]);
    deepEqual((await tokensIn({ ...billing, tokenGeneration: 2, revokeOldToken: true })).valid, [second.current]);
    const none = grantsOf(await run([]));
    deepEqual([none?.inputs.grants, none?.options.protect], [[], false]);
  });

  it("stand beside those of the cluster, whose Job makes all tokens", async () => {
    const made = await run([billing, { ...billing, name: "orders", namespace: "shop" }], "prod");
    deepEqual(Object.keys(made.outputs.appTokens?.value as Tokens), ["billing"]);
    equal(grantsOf(made), undefined);
    const names = made.resources.map(({ name }) => name);
    deepEqual([names.includes("consul-access-orders"), names.includes("consul-access-billing")], [true, false]);
  });

  it("read their whole environment from another program, secret for them alone", async () => {
    const made = await run([billing, { ...billing, name: "orders", namespace: "shop" }], "prod");
    const read = (outputs: Readonly<Record<string, unknown>>) =>
      runProgram("prod", {}, new FixtureProviders(outputs), () => {
        const consul = consulOutputs(new pulumi.StackReference("organization/consul/prod"));
        return { billing: appAccess(consul, "billing").environment, orders: appAccess(consul, "orders").environment };
      });
    const outputs = valuesOf(made);
    const { billing: own, orders } = (await read(outputs)).outputs;
    const token = (outputs.appTokens as Tokens).billing;
    deepEqual(own, {
      value: [
        { name: "CONSUL_HTTP_ADDR", value: "http://127.0.0.1:8500" },
        { name: "CONFIG_SERVICE_ENABLED", value: "true" },
        { name: "CONFIG_SERVICE_HOST", value: "127.0.0.1" },
        { name: "CONFIG_SERVICE_PORT", value: "8500" },
        { name: "CONSUL_HTTP_TOKEN", value: token },
        { name: "SPRING_CLOUD_CONSUL_TOKEN", value: token },
      ],
      secret: true,
    });
    equal(orders?.secret, false);
    // As Pulumi gives a secret that it cannot decrypt.
    await rejects(read({ ...outputs, appTokens: {} }), /"appTokens" of the Consul stack cannot be decrypted here/);
  });

  it("need a cluster for a namespace, and servers that can be asked", async () => {
    await rejects(
      run([{ ...billing, namespace: "finance" }]),
      /consul:apps\[0\]\.namespace: "finance" - consul:cluster beside it, or no namespace for an application outside/,
    );
    const local = runFixture("local", (config) => (config["consul:apps"] = JSON.stringify([billing])));
    await rejects(local, /consul:apps: .* - consul:cluster beside it, or servers on ECS in this stack/);
  });
});
