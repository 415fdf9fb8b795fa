// The internals of the SDK's runtime. resolve-output.ts has those of an output.
// See docs/contributing/assumptions/pulumi.md. The outputs package includes this file.

import * as pulumi from "@pulumi/pulumi";
import { LogRequest, LogSeverity } from "@pulumi/pulumi/proto/engine_pb";
import type { InvokeResponse } from "@pulumi/pulumi/proto/provider_pb";
import * as requests from "@pulumi/pulumi/proto/resource_pb";
import { promisify } from "util";

interface Monitor {
  /** Set under Pulumi's mocks. */
  mocks?: pulumi.runtime.Mocks;
  getChannel(): { getTarget(): string };
  invoke(request: object, respond: (error: Error | null, response: InvokeResponse) => void): void;
  registerResourceOutputs(request: object, respond: () => void): void;
  supportsFeature(request: object, respond: (result: unknown) => void): void;
  close(): void;
}

/** Each run of a program has its own clients. */
const runtime = pulumi.runtime as unknown as {
  getMonitor: () => Monitor | undefined;
  getEngine: () => { log(request: LogRequest, respond: () => void): void } | undefined;
};

export const getMonitor = (): Monitor | undefined => runtime.getMonitor();

/** Undefined unless a Pulumi CLI runs this program. */
export function getMonitorAddress(): string | undefined {
  const monitor = getMonitor();
  return monitor?.mocks
    ? undefined
    : monitor
        ?.getChannel()
        .getTarget()
        .replace(/^dns:\/*/, "");
}

/** Unlike the SDK's `invoke`, this neither unwraps secrets nor looks up every resource that the result refers to. */
export async function invokeEngine(token: string, args: object): Promise<Record<string, unknown> | undefined> {
  const monitor = getMonitor();
  const request = new requests.ResourceInvokeRequest().setTok(token).setArgs(args as never);
  const response = monitor && (await promisify(monitor.invoke.bind(monitor))(request));
  return response?.getReturn()?.toJavaScript();
}

/**
 * Resolves when the engine has the message, or has stopped. Never wait for `pulumi.log`: its queue holds the messages of
 * every run in the process, and stands still at one about a resource that is not registered yet.
 */
export function logNow(
  severity: "INFO" | "ERROR",
  message: string,
  { urn = "", isEphemeral = false } = {},
): Promise<void> {
  const request = new LogRequest().setSeverity(LogSeverity[severity]).setMessage(message);
  const engine = runtime.getEngine();
  return new Promise((resolve) =>
    engine ? engine.log(request.setUrn(urn).setEphemeral(isEphemeral), () => resolve()) : resolve(),
  );
}

export function formatUrn(type: string, name: string): string {
  return `urn:pulumi:${pulumi.getStack()}::${pulumi.getProject()}::${type}::${name}`;
}

/**
 * Ends the operation with an error, for a program that cannot do so by exiting. The engine has no request for that, but
 * it stops if it gets the outputs of an unknown resource, whatever the operation and its flags, and stores nothing.
 */
export async function abortEngine(): Promise<void> {
  const monitor = getMonitor();
  if (monitor === undefined) return;

  const urn = formatUrn("consul:index:Update", "stopped-after-an-error");
  monitor.registerResourceOutputs(new requests.RegisterResourceOutputsRequest().setUrn(urn), () => undefined);
  // That request gets no response. The response to a later one shows that it has been sent.
  await new Promise((resolve) => monitor.supportsFeature(new requests.SupportsFeatureRequest(), resolve));

  // Now the SDK cannot report the program as finished, even if the engine were to ignore the request.
  monitor.close();
}

/** A hook that resources can name under mocks. The SDK's own would start a server, and then fail to register. */
export function createMockHook(hook: Pick<pulumi.ResourceHook, "name" | "callback" | "opts">): pulumi.ResourceHook {
  return { ...hook, __registered: Promise.resolve(), __pulumiResourceHook: true } as never;
}

/** What the program has constructed so far, including the user's own resources unless it calls the plugin. */
export function listDescendants(parent: object | undefined = pulumi.runtime.getStackResource()): pulumi.Resource[] {
  const { __childResources: children = [] } = (parent ?? {}) as { __childResources?: Iterable<pulumi.Resource> };
  return [...children].flatMap((child) => [child, ...listDescendants(child)]);
}
