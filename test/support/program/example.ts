import type { V1PodSpec } from "@kubernetes/client-node";
import { execFileSync } from "child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { FixtureProviders, prodOutputs } from "../../../cli/offline/fixtures";
import { ProgramRun, runProgram } from "../../../cli/offline/run-program";
import { programDir } from "../../../cli/project/paths";
import { stackConfig } from "../../../cli/project/stack-file";
import { AppAccess } from "../../../components/kubernetes/apps/app-access";
import { buildAppAccess, buildControllerFields } from "../../../components/kubernetes/apps/app-environment";
import { agentEndpoint } from "../../../lib/apps/endpoint";
import { SpringDiscovery } from "../../../lib/apps/spring-environment";
import { createTempDir } from "../runner/temp-dir";

function buildExampleAccess(app: string, springDiscovery: SpringDiscovery = "none"): AppAccess {
  const token = {
    namespace: "shop",
    secretName: `${app}-consul-token`,
    key: "token",
    accessorId: "f1c70e5a-0000-4000-8000-0000000acce5",
  };
  return buildAppAccess(token, agentEndpoint, { name: app, springDiscovery }, `${app}-consul-access`);
}

/** The applications in Pulumi.staging.yaml. docs/tutorials/first-deployment.md deploys the example against that stack. */
const apps = JSON.parse(stackConfig("staging")["consul:apps"] ?? "[]") as { name: string }[];

/** The outputs of the Consul stack that the example references. */
export const exampleOutputs: Readonly<Record<string, unknown>> = {
  ...prodOutputs,
  apps: Object.fromEntries(apps.map(({ name }) => [name, buildExampleAccess(name)])),
};

export const controllerFields = buildControllerFields(10);

/** It has every kind of variable: a value, a field of the pod, and a key of a Secret and of a ConfigMap. */
export const springAccess = buildExampleAccess("orders", "heartbeat");

/** The outputs, if that stack has a controller and sets `springDiscovery`. */
export const outputsWithController: Readonly<Record<string, unknown>> = {
  ...exampleOutputs,
  apps: {
    ...(exampleOutputs.apps as object),
    orders: { ...springAccess, controller: controllerFields },
  },
};

/** Returns what a pod spec has of the `controller` output field, in that field's shape. */
export function pickControllerFields(spec: object): object {
  const { readinessGates, terminationGracePeriodSeconds, containers } = spec as V1PodSpec;
  return { pod: { readinessGates, terminationGracePeriodSeconds }, container: { lifecycle: containers[0]?.lifecycle } };
}

/**
 * Copies the example to a temporary directory and installs consul-alicloud-outputs next to it, as a user's repository
 * would. The example is in stack-typescript/ and the packages are in node_modules/.
 * @returns the directory
 */
export function createExampleRepository(): string {
  const directory = createTempDir();
  cpSync(join(programDir, "examples/stack-typescript"), join(directory, "stack-typescript"), {
    recursive: true,
    filter: (path) => !path.includes("node_modules"),
  });

  const packOutput = execFileSync("npm", ["pack", "--silent", "--pack-destination", directory], {
    cwd: join(programDir, "reader"),
  });
  const tarball = join(directory, packOutput.toString().trim().split("\n").at(-1) ?? "");

  const modules = join(directory, "node_modules");
  mkdirSync(join(modules, "consul-alicloud-outputs"), { recursive: true });
  execFileSync("tar", ["-xzf", tarball, "--strip-components=1", "-C", join(modules, "consul-alicloud-outputs")]);
  for (const name of ["@pulumi", "@types"]) symlinkSync(join(programDir, "node_modules", name), join(modules, name));

  return directory;
}

/** Runs the example with the given outputs of the Consul stack and the defaults from its own Pulumi.yaml. */
export async function runExample(
  directory: string,
  stackOutputs: Readonly<Record<string, unknown>> = exampleOutputs,
): Promise<ProgramRun> {
  const project = parse(readFileSync(join(directory, "stack-typescript/Pulumi.yaml"), "utf8")) as {
    config: Record<string, { default?: string | number }>;
  };
  const overrides = { consulStack: { default: "organization/consul/prod" }, context: { default: "prod" } };
  const entries: [string, { default?: unknown }][] = Object.entries({ ...project.config, ...overrides });

  // Under the mocks, every project is named "consul".
  const config: Record<string, string> = {};
  for (const [key, value] of entries) config[`consul:${key}`] = String(value.default);

  return runProgram("prod", config, new FixtureProviders(stackOutputs), () => {
    const entryFile = join(directory, "stack-typescript/index.ts");
    Reflect.deleteProperty(require.cache, entryFile);
    return require(entryFile) as unknown;
  });
}
