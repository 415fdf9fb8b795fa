// The settings of a `ConsulCluster` in a user's own Pulumi program.

import * as pulumi from "@pulumi/pulumi";
import { resolveIfKnown } from "../../../components/pulumi/resolve-output";
import { PlainSettings, SettingsError } from "../../../settings";
import { resolveCloudConfig } from "../../../stacks/component/cloud-client";
import { observeClusters, ObservedCluster } from "../../../stacks/component/observer";
import { readDeployedCluster } from "../../deployment/stack";
import { findUserProgram, runUserProgram } from "../../offline/user-program";
import { ok, unknown } from "../../report/finding";
import { runQuietly } from "./quiet";
import { listStrings, mapLeaves } from "./setting-paths";
import { getCloudConfig, StackConfig } from "./stack-config";
import { describeIssues } from "./stack-file-target";
import type { PlannedStack, UnusableReason } from "./target";

/** The entry file of a program, or the reason why it cannot run offline. */
type Program = string | Error;

/** Undefined if the bundled program deploys the stack. */
export function selectProgram(directory: string, stack: string): Program | undefined {
  try {
    return findUserProgram(directory, stack);
  } catch (error) {
    return error as Error;
  }
}

/** Runs the program against mock providers. If that is not possible, falls back to the deployed settings. */
export async function readProgramTarget(
  program: Program,
  config: StackConfig,
  component?: string,
): Promise<PlannedStack> {
  if (program instanceof Error) return readDeployedTarget(program, config, component);

  const clusters: ObservedCluster[] = [];
  observeClusters((cluster) => clusters.push(cluster));
  try {
    await runQuietly(() => runUserProgram(program, config.name, config.values));
  } catch (error) {
    if (!(error instanceof SettingsError)) return readDeployedTarget(error as Error, config, component);

    const findings = [...describeIssues(error.issues, "the arguments of ConsulCluster"), ...config.findings];
    return { settings: undefined, cloud: undefined, findings, unusable: new Map(), secrets: config.secrets };
  }

  const cluster = selectCluster(clusters, component);
  const cloud = getCloudConfig(config) && (await resolveCloudConfig(cluster.component));
  const findings = [ok(`the arguments of the ConsulCluster ${cluster.name} are valid`), ...config.findings];
  return { ...(await resolveOutputs(cluster, config)), cloud, findings, secrets: config.secrets };
}

function selectCluster(clusters: readonly ObservedCluster[], wanted: string | undefined): ObservedCluster {
  const names = clusters.map(({ name }) => name).join(", ");
  const [match, ...others] = clusters.filter(({ name }) => wanted === undefined || name === wanted);

  if (clusters.length === 0) throw new Error("the program does not create a ConsulCluster");
  if (match === undefined) throw new Error(`the program has no ConsulCluster named ${wanted} (available: ${names})`);
  if (others.length > 0) {
    throw new Error(`the program has multiple clusters (${names}): select one, such as --component ${match.name}`);
  }
  return match;
}

/** Under the mocks, an output has a made-up value. The real one is in the state, once the stack is deployed. */
async function resolveOutputs(
  { name, settings }: ObservedCluster,
  { reference, secrets }: StackConfig,
): Promise<Pick<PlannedStack, "settings" | "unusable">> {
  const outputPaths: string[] = [];
  mapLeaves(settings, (value, path) => pulumi.Output.isInstance(value) && outputPaths.push(path));

  const deployment =
    outputPaths.length > 0 ? await readDeployedCluster(reference, name).catch(() => undefined) : undefined;
  const deployed = listStrings(deployment?.settings);

  // A secret from the configuration is real, and may be newer than the state.
  const password = await resolveIfKnown(pulumi.output(settings.registryCredentials?.password));
  if (password !== undefined && secrets.includes(password)) deployed.set("registryCredentials.password", password);

  const unresolved = outputPaths.filter((path) => !deployed.has(path));

  const resolved = mapLeaves(settings, (value, path) =>
    outputPaths.includes(path) ? (deployed.get(path) ?? "output") : value,
  );
  return {
    settings: resolved as PlainSettings,
    unusable: new Map<string, UnusableReason>(unresolved.map((path) => [path, "output"])),
  };
}

async function readDeployedTarget(
  cause: Error,
  config: StackConfig,
  component: string | undefined,
): Promise<PlannedStack> {
  const deployment = await readDeployedCluster(config.reference, component).catch(() => undefined);
  const fallback = deployment ? "The settings of the last `pulumi up` were checked instead" : "No settings were found";
  const [reason] = cause.message.split(/\n|\. Run `/);

  const finding = unknown(
    `the program cannot run offline: ${reason}. ${fallback}`,
    "Run `pulumi preview` to validate the settings, or copy them into a stack file and run doctor on that.",
  );
  const { settings, cloud } = deployment ?? {};
  return { settings, cloud, findings: [finding, ...config.findings], unusable: new Map(), secrets: config.secrets };
}
