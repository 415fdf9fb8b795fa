import * as pulumi from "@pulumi/pulumi";
import { MockMonitor } from "@pulumi/pulumi/runtime/mocks";
import { skipSdkStackTraces } from "../../components/pulumi/stack-traces";
import { resolveIfKnown } from "../../components/pulumi/resolve-output";
import { getRun } from "../../components/pulumi/run";
import { Cloud } from "../../lib/alicloud/cloud";
import { expandConfigTags } from "../../lib/instance/tags";
import { Transport } from "../../lib/transport/transport";
import { getNameOfStack, getOrganizationOfStack, placeholderOrganization } from "../../lib/util/stack-reference";
import { loadSettings, Settings } from "../../settings";
import { createStandaloneStack } from "../../stacks/standalone";
import { readProject } from "../project/stack-file";
import { createFakePodTransport, FakeCloud } from "./fake-cloud";
import { normalizeInputs, recordResources, RegisteredResource } from "./resource-recorder";

/** The ID and outputs that a mock provider returns for a resource. */
export interface MockResourceResult {
  readonly id: string;
  readonly state: Record<string, unknown>;
}

/** Replaces the Pulumi providers, and the clients that the program uses to reach its servers. */
export interface MockProviders {
  resource(args: pulumi.runtime.MockResourceArgs): MockResourceResult | Promise<MockResourceResult>;
  call(args: pulumi.runtime.MockCallArgs): Record<string, unknown> | Promise<Record<string, unknown>>;
  /** The client for servers on ECS. Defaults to a fake with healthy servers. */
  readonly cloud?: Cloud;
  /** The transport to servers in pods. Defaults to a fake with healthy pods. */
  readonly pods?: Transport;
}

export interface ProgramRun {
  /** Sorted by URN. */
  readonly resources: readonly RegisteredResource[];
  /** The stack outputs by name. */
  readonly outputs: Readonly<Record<string, { readonly value: unknown; readonly secret: boolean }>>;
}

const project = readProject();

skipSdkStackTraces();

// The mock monitor advertises support for hooks but lacks these two methods, so a user's own hook would fail.
Object.assign(MockMonitor.prototype, {
  registerResourceHook: acknowledgeRequest,
  registerErrorHook: acknowledgeRequest,
});

function acknowledgeRequest(_request: unknown, callback: (error: unknown, response: object) => void): void {
  callback(null, {});
}

/**
 * Captures the first failure of a run. If a resource fails to register, Pulumi does not reject everything that depends
 * on it, so the run would otherwise hang.
 */
class FailureTracker {
  private firstError: unknown;
  private notify: () => void = () => undefined;
  private readonly failed = new Promise<void>((resolve) => {
    this.notify = resolve;
  });

  readonly report = (error: unknown): void => {
    this.firstError ??= error;
    this.notify();
  };

  get hasFailed(): boolean {
    return this.firstError !== undefined;
  }

  /** Runs an operation. If it fails, reports the error and rethrows it. */
  async track<T>(operation: () => T | Promise<T>): Promise<T> {
    try {
      return await operation();
    } catch (error) {
      this.report(error);
      throw error;
    }
  }

  /** Waits for a promise, but returns early if the run fails. */
  waitUnlessFailed(promise: Promise<unknown>): Promise<unknown> {
    return Promise.race([promise, this.failed]);
  }

  throwIfFailed(): void {
    if (this.hasFailed) throw this.firstError as Error;
  }
}

/**
 * Runs the Pulumi program in this process under Pulumi's mocks, and waits until every resource is registered. Runs must
 * not overlap, because the Pulumi runtime is global.
 * @param stack with its organization, if the commands in warnings must name one
 * @param config the stack's full configuration; structured values are JSON-encoded
 * @param program defaults to the equivalent of index.ts
 * @throws the program's error, or the first error from a provider or an output
 */
export async function runProgram(
  stack: string,
  config: Readonly<Record<string, string>>,
  providers: MockProviders,
  program?: () => unknown,
  { dryRun = false } = {},
): Promise<ProgramRun> {
  const failures = new FailureTracker();
  let cloud = providers.cloud;

  const mocks: pulumi.runtime.Mocks = {
    newResource: async (args) => {
      // Components and the stack itself have no provider.
      if (args.custom === false && args.type !== "pulumi:pulumi:StackReference") return { id: undefined, state: {} };

      const inputs = normalizeInputs(args.type, args.name, args.inputs);
      if (args.type === "alicloud:ecs/instance:Instance" && cloud instanceof FakeCloud) {
        const { instanceName, tags = {} } = inputs as { instanceName: string; tags?: Record<string, string> };
        cloud.setRunningConfig(instanceName, expandConfigTags(tags)["consul-config"] ?? "");
      }
      return failures.track(() => providers.resource({ ...args, inputs }));
    },
    call: (args) => failures.track(() => providers.call(args)),
  };
  const organization = getOrganizationOfStack(stack) ?? placeholderOrganization;
  await pulumi.runtime.setMocks(mocks, project.name, getNameOfStack(stack), dryRun, organization);
  pulumi.runtime.setAllConfig({ ...config });
  getRun().hasFakeServers = true;
  const resources = recordResources();

  /** The same as index.ts, but with fake clients. */
  const defaultProgram = (): unknown => {
    const settings = loadSettings();
    cloud ??= createHealthyCloud(settings);
    const createPods = (count: number) => providers.pods ?? createFakePodTransport(count, settings.version);
    return createStandaloneStack(settings, cloud, createPods);
  };

  process.on("unhandledRejection", failures.report);
  try {
    const stackExports = (await (program ?? defaultProgram)()) as Record<string, pulumi.Output<unknown>>;
    const outputs = await resolveOutputs(stackExports, failures);

    await failures.waitUnlessFailed((pulumi.runtime as unknown as { waitForRPCs(): Promise<void> }).waitForRPCs());
    // Let Node.js report any remaining unhandled rejections.
    await new Promise((resolve) => setImmediate(resolve));
    failures.throwIfFailed();

    return { resources: resources.sort((a, b) => (a.urn < b.urn ? -1 : 1)), outputs };
  } catch (error) {
    await waitUntilIdle(resources);
    throw error;
  } finally {
    process.off("unhandledRejection", failures.report);
  }
}

/** Under mocks, nothing waits for I/O. A run that registers nothing in this many turns of the event loop has ended. */
const idleTurns = 20;

/** A failed run ends early. Whatever it still registers must not reach the monitor of the next run. */
async function waitUntilIdle(resources: readonly RegisteredResource[]): Promise<void> {
  let count;
  do {
    count = resources.length;
    for (let turn = 0; turn < idleTurns; turn++) await new Promise((resolve) => setImmediate(resolve));
  } while (resources.length !== count);
}

/** Resolves the stack outputs. Stops at the first failure. */
async function resolveOutputs(
  stackExports: Readonly<Record<string, pulumi.Output<unknown>>>,
  failures: FailureTracker,
): Promise<ProgramRun["outputs"]> {
  const outputs: Record<string, { value: unknown; secret: boolean }> = {};
  for (const [name, exported] of Object.entries(stackExports)) {
    const output = pulumi.output(exported);
    const value = await failures.waitUnlessFailed(resolveIfKnown(output));
    if (failures.hasFailed) break;

    outputs[name] = { value, secret: await pulumi.isSecret(output) };
  }
  return outputs;
}

export function createHealthyCloud({ servers, version }: Settings): FakeCloud {
  const names = servers?.platform === "ecs" ? servers.nodes.map(({ name }) => name) : [];
  return new FakeCloud({ names, version });
}
