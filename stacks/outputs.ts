import * as pulumi from "@pulumi/pulumi";
import { AppAccess, EnvVar, tokenVariables } from "../components/kubernetes/apps/app-access";
import { createRunError, failUpdateIfUnhandled } from "../components/pulumi/failure";
import { resolveIfKnown } from "../components/pulumi/resolve-output";

export type {
  AppAccess,
  ContainerHooks,
  ControllerFields,
  EnvVar,
  InitContainer,
  TokenReference,
} from "../components/kubernetes/apps/app-access";

/** When each credential expires or is due for rotation, in RFC 3339 format. Empty for a stack with existing servers. */
export interface Expiry {
  ca: string;
  serverCertificate: string;
  gossipKey: string;
}

/** The version of `ConsulOutputs`. Fields are only ever added. Changing a field's meaning increments the version. */
export const outputsVersion = 1;

/**
 * The outputs of a Consul stack. `index.ts` exports them, and other programs read them with `consulOutputs`. A stack
 * exports the secret ones only if it sets consul:exportSecrets.
 */
export interface ConsulOutputs {
  outputsVersion: pulumi.Output<number>;
  /** prod, staging, dev or local. */
  environment: pulumi.Output<string>;
  datacenter: pulumi.Output<string>;
  consulVersion: pulumi.Output<string>;
  /** The Consul image that the pods run. Applications can use it for their own Jobs. */
  consulImage: pulumi.Output<string>;
  /** The IP addresses or DNS names of all servers, for an agent's `retry_join`. */
  retryJoin: pulumi.Output<string[]>;
  serverNames: pulumi.Output<string[]>;
  /** The base URLs of the servers' HTTPS API, in the same order as `serverNames`. */
  serverUrls: pulumi.Output<string[]>;
  /** The CA certificate in PEM format, for verifying the servers. Not secret. */
  caCertificate: pulumi.Output<string>;
  /** Secret. The primary gossip encryption key. */
  gossipKey: pulumi.Output<string>;
  /** Secret. The gossip keyring, with the primary key first. Every node needs all of these keys. */
  gossipKeys: pulumi.Output<string[]>;
  /** Secret. The ACL token with which agents register their nodes. */
  agentToken: pulumi.Output<string>;
  /** Increases whenever `agentToken` is rotated. */
  agentTokenGeneration: pulumi.Output<number>;
  /** Secret. An ACL token with unrestricted access. For operators only, never for applications. */
  managementToken: pulumi.Output<string>;
  /** The environment variables that point a container at its node's agent, in pod spec format. */
  appEnvironment: pulumi.Output<EnvVar[]>;
  /** The connection details of each application in consul:apps, by name. */
  apps: pulumi.Output<Record<string, AppAccess>>;
  /** Secret. The ACL tokens of applications that have no namespace, and therefore no Kubernetes Secret, by name. */
  appTokens: pulumi.Output<Record<string, string>>;
  /** Secret. User data that runs an agent on an instance outside Kubernetes. Empty without consul:machines. */
  machineUserData: pulumi.Output<string>;
  /** The configuration to add to CoreDNS manually. Empty if `pulumi up` adds it, or if no agents run in Kubernetes. */
  dnsSnippet: pulumi.Output<string>;
  /** When the CA and the first server certificate expire, and when the gossip key is due for rotation (RFC 3339). */
  expiry: pulumi.Output<Expiry>;
  /** Whole days until each date in `expiry`, as of the last `pulumi up`. */
  daysLeft: pulumi.Output<Record<keyof Expiry, number>>;
}

type OutputName = keyof ConsulOutputs;

/** Whether each output is secret, both in this stack and in every stack that reads it. */
const isSecret: Readonly<Record<OutputName, boolean>> = {
  outputsVersion: false,
  environment: false,
  datacenter: false,
  consulVersion: false,
  consulImage: false,
  retryJoin: false,
  serverNames: false,
  serverUrls: false,
  caCertificate: false,
  gossipKey: true,
  gossipKeys: true,
  agentToken: true,
  agentTokenGeneration: false,
  managementToken: true,
  appEnvironment: false,
  apps: false,
  appTokens: true,
  machineUserData: true,
  dnsSnippet: false,
  expiry: false,
  daysLeft: false,
};

const outputNames = Object.keys(isSecret) as (keyof ConsulOutputs)[];
export const secretOutputs: (keyof ConsulOutputs)[] = outputNames.filter((name) => isSecret[name]);

/** The errors of each stack, by cause. */
const errorsByStack = new WeakMap<object, Map<string, Error>>();

/** Pulumi reports each error object once, so all outputs that fail for one cause share an error. */
function getSharedError(stack: object, message: string, cause = message): Error {
  const errors = errorsByStack.get(stack) ?? new Map<string, Error>();
  const error = errors.get(cause) ?? createRunError(message);

  errorsByStack.set(stack, errors.set(cause, error));
  // Otherwise an inline program would lose the resources that use the output.
  failUpdateIfUnhandled(error);
  return error;
}

/** Properties that Pulumi, `await` and `JSON.stringify` probe on any object. */
const probedProperty = /^_|^then$|^toJSON$/;

/**
 * Reads the outputs of a Consul stack. Each field is read when it is accessed, and secrets stay secret. A field
 * fails if the stack does not export it, or if the stack has a different `outputsVersion`.
 */
export function consulOutputs(stack: pulumi.StackReference): ConsulOutputs {
  let completeness: Promise<void> | undefined;

  return new Proxy(isSecret as unknown as ConsulOutputs, {
    get(target, field) {
      if (Object.hasOwn(target, field)) {
        completeness ??= checkComplete(stack);
        return readOutput(stack, field as OutputName, completeness);
      }

      // Catches what the compiler cannot: JavaScript callers, `any` values, and code written for another release.
      const isUnknownOutput = typeof field === "string" && !(field in target) && !probedProperty.test(field);
      if (isUnknownOutput) {
        throw createRunError(`a Consul stack has no output "${field}". Available outputs: ${outputNames.join(", ")}`);
      }
      return undefined;
    },
  });
}

function readOutput(
  stack: pulumi.StackReference,
  field: OutputName,
  completeness: Promise<void>,
): pulumi.Output<unknown> {
  // Not `stack.outputs`: reading the whole map would make every field secret if any one of them is.
  const output = pulumi
    .all([stack.name, stack.getOutput("outputsVersion"), stack.getOutput(field), completeness])
    .apply(([stackName, version, value]: [string, unknown, unknown, unknown]) => {
      checkVersion(stack, stackName, version);
      checkValue(stack, stackName, field, value);
      return value;
    });
  return isSecret[field] ? pulumi.secret(output) : output;
}

/**
 * `up --target` can store an output as unknown. The SDK then treats every output of that stack as unknown, even in an
 * update, so it would skip the other checks and deploy the reader's resources without those values.
 */
async function checkComplete(stack: pulumi.StackReference): Promise<void> {
  const outputs = (await resolveIfKnown(stack.outputs, { evenInPart: true })) ?? {};
  if (!Object.values(outputs).some(pulumi.containsUnknowns)) return;

  const stackName = await resolveIfKnown(stack.name);
  throw getSharedError(
    stack,
    `stack ${stackName} has outputs without a value, because its last update was incomplete. Run \`pulumi up\` on that stack`,
  );
}

function checkVersion(stack: pulumi.StackReference, stackName: string, version: unknown): void {
  if (version === undefined) {
    throw getSharedError(
      stack,
      `stack ${stackName} has no output "outputsVersion". Check that it is a Consul stack and that it has been ` +
        `deployed with \`pulumi up\`. To deploy it, run \`pulumi up -s ${stackName} --suppress-outputs\` in its ` +
        `project. ${formatExportHint("apps")}`,
    );
  }

  if (version !== outputsVersion) {
    throw getSharedError(
      stack,
      `stack ${stackName} exports outputs version ${JSON.stringify(version)}, but this program reads version ` +
        `${outputsVersion}. Use the outputs package of the release that deployed that stack, or run \`pulumi up\` on ` +
        "that stack with this release",
    );
  }
}

function checkValue(stack: pulumi.StackReference, stackName: string, field: OutputName, value: unknown): void {
  if (value === undefined && isSecret[field]) {
    const message =
      `stack ${stackName} has no output "${field}". Unless it sets consul:exportSecrets, pass the value from ` +
      `\`npx consul-alicloud secret ${field} --stack ${stackName}\` in this stack's own config. Run that command in a ` +
      "project that has the package consul-alicloud. Otherwise run `pulumi up` on that stack with this release";
    throw getSharedError(stack, message, "missing secret");
  }

  if (value === undefined) {
    const message =
      `stack ${stackName} has no output "${field}". Run \`pulumi up\` on that stack with this release. ` +
      formatExportHint(field);
    throw getSharedError(stack, message, "missing output");
  }

  // Pulumi replaces a secret that it cannot decrypt with an empty object. Only appTokens is normally an object.
  const isObject = typeof value === "object" && !Array.isArray(value);
  if (isSecret[field] && field !== "appTokens" && isObject) {
    throw getSharedError(stack, formatDecryptionError(field, `stack ${stackName}`), "decryption");
  }
}

/** The properties of a component are not outputs of its stack. */
function formatExportHint(field: OutputName): string {
  return (
    "If its program creates a ConsulCluster, first export outputsVersion and each property that you read, " +
    `as in \`export const { outputsVersion, ${field} } = cluster\``
  );
}

function formatDecryptionError(field: OutputName, stack: string): string {
  return (
    `cannot decrypt the secret output "${field}" of ${stack}. Both stacks need the same passphrase ` +
    "(PULUMI_CONFIG_PASSPHRASE), or a secrets provider whose key you have permission to use"
  );
}

/**
 * The connection details of an application in consul:apps. For an application outside Kubernetes the result is secret,
 * because its environment contains the token. The output fails if there is no such application.
 * @param token the token of an application outside Kubernetes. Required unless the Consul stack exports its secrets.
 */
export function appAccess(consul: ConsulOutputs, name: string, token?: pulumi.Input<string>): pulumi.Output<AppAccess> {
  return consul.apps.apply((apps): pulumi.Output<AppAccess> => {
    const access = findApp(consul, apps, name);

    // Stacks deployed with an older release lack this field.
    if (!(access as Partial<AppAccess>).environment) {
      throw getSharedError(
        consul,
        `the Consul stack exports no environment for application "${name}". ` +
          "Run `pulumi up` on that stack with this release",
        "missing environment",
      );
    }

    const isOutsideKubernetes = access.secretName === "";
    if (!isOutsideKubernetes) return pulumi.output(access);

    return pulumi.secret(token ?? readAppToken(consul, name)).apply((value) => {
      checkToken(consul, name, value);
      return addTokenToEnvironment(access, value);
    });
  });
}

function findApp(consul: ConsulOutputs, apps: Readonly<Record<string, AppAccess>>, name: string): AppAccess {
  const access = apps[name];
  if (access) return access;

  const available = Object.keys(apps).sort().join(", ") || "none";
  throw getSharedError(
    consul,
    `the Consul stack has no token for application "${name}" (available: ${available}). ` +
      "Add it to consul:apps in that stack, and run `pulumi up` there. If its namespace does not exist yet, first " +
      "create it with kubectl, and replace any Namespace resource for it with a NamespacePatch that sets " +
      "metadata.name. Keep a Namespace resource that is deployed",
  );
}

function readAppToken(consul: ConsulOutputs, appName: string): pulumi.Output<string> {
  return consul.appTokens.apply((tokens) => {
    const token = tokens[appName];
    if (token === undefined) throw getSharedError(consul, formatDecryptionError("appTokens", "the Consul stack"));
    return token;
  });
}

/** `pulumi config set` stores an empty value if the command before it in a pipe has failed. */
function checkToken(consul: ConsulOutputs, appName: string, token: string | undefined): void {
  if (token?.trim()) return;

  throw getSharedError(
    consul,
    `the token of application "${appName}" is empty. Set it again in this stack's config, and check that ` +
      `\`npx consul-alicloud secret appTokens.${appName}\` succeeds`,
  );
}

function addTokenToEnvironment(access: AppAccess, token: string): AppAccess {
  const tokenEnvVars = tokenVariables.map((name) => ({ name, value: token }));
  return { ...access, environment: [...access.environment, ...tokenEnvVars] };
}
