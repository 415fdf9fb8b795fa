import { getMonitor } from "../../components/pulumi/sdk";
import { digest } from "../../lib/consul/config/secrets";
import { stableJson } from "../../lib/util/stable-json";
import { containsSecret, unwrapSecrets } from "./secret-values";

// Pulumi's mocks expose a resource's inputs but not its options, so this module reads both from the registration
// request.

/** A resource as the program registered it. */
export interface RegisteredResource {
  readonly urn: string;
  readonly type: string;
  readonly name: string;
  readonly custom: boolean;
  /** Secrets are unwrapped. */
  readonly inputs: Record<string, unknown>;
  /** The names of the top-level inputs that contain a secret. */
  readonly secretInputs: readonly string[];
  readonly options: {
    readonly parent: string;
    readonly provider: string;
    readonly dependsOn: readonly string[];
    /** The URNs of the resources that each input depends on. */
    readonly inputDependencies: Readonly<Record<string, readonly string[]>>;
    readonly protect: boolean;
    readonly deleteBeforeReplace: boolean;
    readonly deletedWith: string;
    readonly retainOnDelete: boolean;
    readonly ignoreChanges: readonly string[];
    readonly replaceOnChanges: readonly string[];
    readonly additionalSecretOutputs: readonly string[];
    readonly customTimeouts: Readonly<Record<string, string>>;
    readonly hooks: Readonly<Record<string, readonly string[]>>;
  };
}

/** The recorded subset of the engine's RegisterResourceRequest. */
interface RegisterRequest {
  getType(): string;
  getName(): string;
  getCustom(): boolean;
  getParent(): string;
  getProvider(): string;
  getProtect(): boolean;
  getDeletebeforereplace(): boolean;
  getDeletedwith(): string;
  getRetainondelete(): boolean;
  getDependenciesList(): string[];
  getIgnorechangesList(): string[];
  getReplaceonchangesList(): string[];
  getAdditionalsecretoutputsList(): string[];
  getObject(): { toJavaScript(): Record<string, unknown> };
  getPropertydependenciesMap(): { forEach(visit: (value: { getUrnsList(): string[] }, key: string) => void): void };
  getCustomtimeouts(): { getCreate(): string; getUpdate(): string; getDelete(): string } | undefined;
  getHooks(): Record<string, () => string[]> | undefined;
}

type RegisterCallback = (error: unknown, response?: { getUrn(): string }) => void;

interface ResourceMonitor {
  registerResource: (request: RegisterRequest, callback: RegisterCallback) => Promise<void>;
}

const hookTypes = ["BeforeCreate", "AfterCreate", "BeforeUpdate", "AfterUpdate", "BeforeDelete", "AfterDelete"];

/**
 * Starts recording the resources that are registered with the current mock monitor. Call this after `setMocks`.
 * @returns a list that grows as resources are registered
 */
export function recordResources(): RegisteredResource[] {
  const resources: RegisteredResource[] = [];
  const urns = new Set<string>();
  const monitor = getMonitor() as unknown as ResourceMonitor;
  const registerResource = monitor.registerResource.bind(monitor);

  monitor.registerResource = (request, callback) =>
    registerResource(request, (error, response) => {
      if (!error && response && request.getType() !== "pulumi:pulumi:Stack") {
        const urn = response.getUrn();
        // The real engine rejects duplicate URNs, but the mock monitor does not.
        if (urns.has(urn)) {
          callback(new Error(`duplicate resource URN ${urn}`));
          return;
        }
        urns.add(urn);
        resources.push(parseRequest(request, urn));
      }
      callback(error, response);
    });

  return resources;
}

/**
 * Unwraps secrets and simulates the Kubernetes provider's auto-naming. The real provider picks a new random suffix for
 * each replacement. Here the suffix is a digest of the inputs, so that two runs can be compared.
 */
export function normalizeInputs(type: string, name: string, rawInputs: unknown): Record<string, unknown> {
  const inputs = unwrapSecrets(rawInputs) as Record<string, unknown>;
  const { metadata } = inputs as { metadata?: { name?: string } };
  if (!type.startsWith("kubernetes:") || metadata?.name !== undefined) return inputs;

  const suffix = digest(stableJson(inputs)).slice(0, 8);
  return { ...inputs, metadata: { ...metadata, name: `${name}-${suffix}` } };
}

function parseRequest(request: RegisterRequest, urn: string): RegisteredResource {
  const type = request.getType();
  const name = request.getName();
  const rawInputs = request.getObject().toJavaScript();
  const secretInputs = Object.keys(rawInputs).filter((key) => containsSecret(rawInputs[key]));

  return {
    urn,
    type,
    name,
    custom: request.getCustom(),
    inputs: normalizeInputs(type, name, rawInputs),
    secretInputs: secretInputs.sort(),
    options: {
      parent: request.getParent(),
      // A provider reference is URN::ID. Keep only the URN.
      provider: request.getProvider().replace(/::[^:]*$/, ""),
      dependsOn: [...request.getDependenciesList()].sort(),
      inputDependencies: parseInputDependencies(request),
      protect: request.getProtect(),
      deleteBeforeReplace: request.getDeletebeforereplace(),
      deletedWith: request.getDeletedwith(),
      retainOnDelete: request.getRetainondelete(),
      ignoreChanges: request.getIgnorechangesList(),
      replaceOnChanges: request.getReplaceonchangesList(),
      additionalSecretOutputs: request.getAdditionalsecretoutputsList(),
      customTimeouts: parseCustomTimeouts(request),
      hooks: parseHooks(request),
    },
  };
}

function parseInputDependencies(request: RegisterRequest): Record<string, string[]> {
  const dependencies: Record<string, string[]> = {};
  request.getPropertydependenciesMap().forEach((value, key) => {
    const urns = value.getUrnsList();
    if (urns.length > 0) dependencies[key] = [...urns].sort();
  });
  return dependencies;
}

function parseCustomTimeouts(request: RegisterRequest): Record<string, string> {
  const timeouts = request.getCustomtimeouts();
  if (!timeouts) return {};

  return { create: timeouts.getCreate(), update: timeouts.getUpdate(), delete: timeouts.getDelete() };
}

function parseHooks(request: RegisterRequest): Record<string, string[]> {
  const binding = request.getHooks();
  if (!binding) return {};

  const hooks: Record<string, string[]> = {};
  for (const hookType of hookTypes) {
    const names = binding[`get${hookType}List`]?.call(binding) ?? [];
    if (names.length > 0) hooks[hookType] = names;
  }
  return hooks;
}
