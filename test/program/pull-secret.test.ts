import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "assert/strict";
import { toPolicyResource } from "../../cli/commands/preview/preview";
import { runFixture } from "../../cli/offline/fixtures";
import { RegisteredResource } from "../../cli/offline/resource-recorder";
import { findViolations } from "../../policy/rules";
import { disableAddOns } from "../support/program/edit";

const host = "crpi-example-vpc.cn-hangzhou.personal.cr.aliyuncs.com";
const login = { username: "ops@example", password: 'p:ä"ss' };

async function run(stack: string, credentials: unknown = login, extra: Record<string, string> = {}) {
  const { resources } = await runFixture(stack, (config) => {
    disableAddOns(config);
    config["consul:imageRegistry"] = `${host}/ops`;
    Object.assign(config, { "consul:registryCredentials": JSON.stringify(credentials) }, extra);
  });

  const secret = resources.find(({ inputs }) => inputs.type === "kubernetes.io/dockerconfigjson");
  ok(secret);
  const data = (secret.inputs.data as Record<string, string>)[".dockerconfigjson"] ?? "";
  const { auths } = JSON.parse(Buffer.from(data, "base64").toString()) as { auths: Record<string, { auth: string }> };
  return { resources, secret, auths, workloads: resources.filter((resource) => findPodSpec(resource.inputs)) };
}

function findPodSpec(value: unknown): { imagePullSecrets?: unknown } | undefined {
  if (value === null || typeof value !== "object") return undefined;
  return "containers" in value ? (value as object) : Object.values(value).map(findPodSpec).find(Boolean);
}

describe("consul:registryCredentials", () => {
  for (const [stack, name, kinds] of [
    ["dev", "consul-registry", ["CronJob", "DaemonSet", "StatefulSet"]],
    ["prod-agents", "consul-agent-registry", ["DaemonSet"]],
  ] as const) {
    it(`creates a Secret that every pod of ${stack} waits for and uses`, async () => {
      const { resources, secret, auths, workloads } = await run(stack, login, { "consul:imagePullSecrets": '["own"]' });
      const getParent = ({ options }: RegisteredResource) => resources.find(({ urn }) => urn === options.parent);

      deepEqual(Object.keys(auths), [host]);
      equal(Buffer.from(auths[host]?.auth ?? "", "base64").toString(), 'ops@example:p:ä"ss');
      equal((secret.inputs.metadata as { name: string }).name, name);
      deepEqual(secret.secretInputs, ["data"]);
      match(secret.options.dependsOn.join(), /:Namespace::/);

      deepEqual(workloads.map(({ type }) => type.split(":").at(-1)).sort(), kinds);
      for (const workload of workloads) {
        deepEqual(findPodSpec(workload.inputs)?.imagePullSecrets, [{ name }, { name: "own" }], workload.name);
        ok(getParent(workload)?.options.dependsOn.includes(secret.urn), workload.name);
      }
      deepEqual(findViolations(resources.map(toPolicyResource), { environment: "dev" }), []);
    });
  }

  it("changes no workload if the password changes, and no workload's input depends on the Secret", async () => {
    const before = await run("dev");
    const after = await run("dev", { ...login, password: "rotated" });

    deepEqual(after.workloads, before.workloads);
    for (const { options } of after.workloads) {
      ok(!Object.values(options.inputDependencies).flat().includes(after.secret.urn));
    }
  });

  it("logs in to the registry of a custom image, or to `server`", async () => {
    const agents = { "consul:agents": '{"image":"registry.example.com:5000/consul:custom","cache":{"enabled":false}}' };

    deepEqual(Object.keys((await run("prod-agents", login, agents)).auths), ["registry.example.com:5000"]);
    deepEqual(Object.keys((await run("prod-agents", { ...login, server: "a.example" }, agents)).auths), ["a.example"]);
  });

  it("uses the kubelet's name for Docker Hub", async () => {
    const { auths } = await run("prod-agents", login, { "consul:imageRegistry": "example" });
    deepEqual(Object.keys(auths), ["https://index.docker.io/v1/"]);
  });

  it("never prints an invalid value", async () => {
    for (const invalid of ["ops:hunter2", { ...login, pasword: "hunter2" }, { ...login, password: "hunter2\n" }]) {
      await rejects(run("dev", invalid), ({ message }: Error) => {
        match(message, /consul:registryCredentials/);
        doesNotMatch(message, /hunter2/);
        return true;
      });
    }
  });
});
