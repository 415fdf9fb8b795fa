import { deepEqual, equal, match, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { createHash } from "crypto";
import { existsSync, readFileSync, writeFileSync } from "fs";
import { homedir } from "os";
import { join } from "path";
import { parse } from "yaml";
import { runFixture } from "../../cli/offline/fixtures";
import { programDir } from "../../cli/project/paths";
import { unknownValue } from "../../components/pulumi/decrypted-state";
import {
  controllerFields,
  exampleOutputs,
  outputsWithController,
  pickControllerFields,
  springAccess,
} from "../support/program/example";
import { useTempDir } from "../support/runner/temp-dir";

// How application stacks in other languages, and plain manifests, consume the Consul stack's outputs.

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: unknown;
}
interface Pod {
  readonly metadata: { readonly annotations: Record<string, string> };
  readonly spec: { readonly containers: readonly { readonly env: readonly Variable[] }[] };
}
interface RegisteredResource {
  readonly type: string;
  readonly inputs: { readonly spec: { readonly template: Pod } };
}

const examples = join(programDir, "examples");
const orders = (exampleOutputs.apps as Record<string, { environment: Variable[]; accessorId: string }>).orders;
const read = (path: string) => readFileSync(join(examples, path), "utf8");

/** Asserts the environment and annotation that the pod needs, regardless of the stack's language. */
function assertReachesConsul({ metadata, spec }: Pod) {
  deepEqual(spec.containers[0]?.env, orders?.environment);
  equal(metadata.annotations["consul-token"], orders?.accessorId);
}

/** Runs a Python program against Pulumi's mocks for Python, and prints each resource as a line of JSON. */
const pythonRunner = `
import asyncio, json, runpy, sys
import pulumi

outputs, config = json.loads(sys.argv[1]), json.loads(sys.argv[2])

class Mocks(pulumi.runtime.Mocks):
    def new_resource(self, args):
        if args.typ == "pulumi:pulumi:StackReference":
            return [args.name, {"name": args.name, "outputs": outputs, "secretOutputNames": []}]
        print(json.dumps({"type": args.typ, "inputs": args.inputs}), flush=True)
        return [args.name, args.inputs]
    def call(self, args):
        return {}

# The language host creates one too. Since 3.14, Python does not.
asyncio.set_event_loop(asyncio.new_event_loop())
pulumi.runtime.set_mocks(Mocks(), project="orders", stack="prod")
pulumi.runtime.set_all_config(config)

@pulumi.runtime.test
def run():
    runpy.run_path("__main__.py", run_name="__main__")

run()
`;

const config = {
  "orders:consulStack": "organization/consul/prod",
  "orders:namespace": "shop",
  "orders:image": "registry.example.com/orders:1.0.0",
};

describe("an application stack in Python", function () {
  this.timeout("5m");
  let python: string;
  const directory = useTempDir();

  before(function () {
    const requirements = read("stack-python/requirements.txt");
    const digest = createHash("sha256").update(requirements).digest("hex").slice(0, 16);
    const cache = process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache");
    const venv = join(cache, "consul-alicloud", `python-${digest}`);
    python = join(venv, "bin/python");
    if (existsSync(join(venv, "complete"))) return;

    const requirementsFile = join(examples, "stack-python/requirements.txt");
    for (const [command = "", ...args] of [
      ["python3", "-m", "venv", "--clear", venv],
      [python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r", requirementsFile],
    ]) {
      const { status, stderr, error } = spawnSync(command, args, { encoding: "utf8" });
      if (status === 0) continue;
      const reason = error?.message ?? stderr.trim().split("\n").at(-1) ?? "";
      console.log(`      skipped: Pulumi for Python cannot be installed here: ${reason}`);
      this.skip();
    }
    writeFileSync(join(venv, "complete"), "");
  });

  function run(outputs: object) {
    const runner = join(directory, "run.py");
    writeFileSync(runner, pythonRunner);
    const args = [runner, JSON.stringify(outputs), JSON.stringify(config)];
    const { status, stdout, stderr } = spawnSync(python, args, {
      cwd: join(examples, "stack-python"),
      encoding: "utf8",
    });
    const lines = stdout.split("\n").filter((line) => line.startsWith("{"));
    return { status, stderr, resources: lines.map((line) => JSON.parse(line) as RegisteredResource) };
  }

  it("passes the Consul stack's environment to its container", () => {
    const { status, stderr, resources } = run(exampleOutputs);
    equal(status, 0, stderr);
    const [deployment] = resources.filter(({ type }) => type === "kubernetes:apps/v1:Deployment");
    ok(deployment);
    assertReachesConsul(deployment.inputs.spec.template);
    ok(!("readinessGates" in deployment.inputs.spec.template.spec));
  });

  it("adds the controller's fields if the Consul stack has one", () => {
    const { stderr, resources } = run(outputsWithController);
    const [deployment] = resources.filter(({ type }) => type === "kubernetes:apps/v1:Deployment");
    ok(deployment, stderr);
    deepEqual(pickControllerFields(deployment.inputs.spec.template.spec), controllerFields);
    deepEqual(deployment.inputs.spec.template.spec.containers[0]?.env, springAccess.environment);
  });

  it("deploys its values or nothing if a targeted update has left an output unknown", () => {
    const [deployment] = run({ ...exampleOutputs, consulVersion: unknownValue }).resources;
    ok(deployment);
    assertReachesConsul(deployment.inputs.spec.template);

    const { status, resources } = run({ ...exampleOutputs, apps: unknownValue });
    deepEqual({ status, resources }, { status: 1, resources: [] });
  });

  it("explains the fix if the Consul stack lacks the application or is from an older release", () => {
    match(run({ ...exampleOutputs, apps: {} }).stderr, /has no token for "orders": add it to consul:apps there/);
    const old = run({ ...exampleOutputs, apps: { orders: {} } });
    match(old.stderr, /gives no environment for "orders": run `pulumi up` there with this release/);
  });
});

describe("an application stack in Pulumi YAML", () => {
  it("refers only to outputs that the Consul stack provides", () => {
    const text = read("stack-yaml/Pulumi.yaml");
    const { config: declared } = parse(text) as { config: Record<string, unknown> };
    const references = [...text.matchAll(/\$\{([^}]+)\}/g)].map(([, path = ""]) => path);
    ok(references.length >= 5);
    for (const path of references) {
      const [first = "", ...rest] = path.split(".");
      if (first in declared) continue;
      equal(`${first}.${rest[0] ?? ""}`, "consul.outputs", path);
      const value = rest
        .slice(1)
        .reduce<unknown>((at, key) => (at as Record<string, unknown>)[key], outputsWithController);
      ok(value !== undefined, path);
    }
  });
});

describe("an application deployed with plain manifests", () => {
  type Source = { configMapRef: { name: string } };
  const { spec } = parse(read("plain/deployment.yaml")) as {
    spec: { template: { spec: { containers: { env: Variable[]; envFrom: Source[] }[] } } };
  };
  const [container] = spec.template.spec.containers;

  it("uses the ConfigMap and token Secret that `up` creates in its namespace", async () => {
    const { resources } = await runFixture("prod", (config) => (config["consul:springDiscovery"] = "none"));
    const objects = resources.map(
      ({ inputs }) => inputs as { kind?: string; metadata?: { name: string; namespace: string }; data?: object },
    );
    const findObject = (kind: string, name: string) =>
      objects.find(
        (object) => object.kind === kind && object.metadata?.name === name && object.metadata.namespace === "shop",
      );

    equal(container?.envFrom.length, 1);
    const shared = findObject("ConfigMap", container.envFrom[0]?.configMapRef.name ?? "")?.data as Record<
      string,
      string
    >;
    equal(shared.CONSUL_HTTP_ADDR, "http://consul-cache.consul.svc:8510");
    for (const { valueFrom } of container.env) {
      const { secretKeyRef } = valueFrom as { secretKeyRef?: { name: string; key: string } };
      if (secretKeyRef) {
        ok(secretKeyRef.key in (findObject("Secret", secretKeyRef.name)?.data ?? {}), secretKeyRef.name);
      }
    }

    // These are the variables of the stack output, except for the node's address, which a ConfigMap cannot provide.
    const names = [...Object.keys(shared), ...container.env.map(({ name }) => name), "HOST_IP"];
    deepEqual(names.sort(), orders?.environment.map(({ name }) => name).sort());
  });

  it("has the fields of the `controller` output", () => {
    deepEqual(pickControllerFields(spec.template.spec), controllerFields);
  });
});

describe("the package versions pinned by the examples", () => {
  it("have this project's major versions", () => {
    const getMajor = (name: string) => parseInt((require(`${name}/package.json`) as { version: string }).version);

    deepEqual(read("stack-python/requirements.txt").match(/^.+==\d+/gm), [
      `pulumi==${getMajor("@pulumi/pulumi")}`,
      `pulumi-kubernetes==${getMajor("@pulumi/kubernetes")}`,
    ]);
  });
});
