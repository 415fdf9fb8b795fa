/** Renders the servers of Pulumi.prod.yaml and rolls them out to test machines, as the Pulumi engine would. */
import * as pulumi from "@pulumi/pulumi";
import { createHash } from "crypto";
import { tmpdir } from "os";
import { join } from "path";
import { LocalProviders } from "../../../cli/local-cluster/providers";
import { fakeServiceAccountData } from "../../../stacks/component/mock-outputs";
import { MockProviders, runProgram } from "../../../cli/offline/run-program";
import { stackConfig } from "../../../cli/project/stack-file";
import { EcsRollout } from "../../../components/ecs/rollout";
import { ServerTrust } from "../../../components/trust";
import { createLockingRollout, RunHook, simulateUpdate } from "../harness/ecs-update";
import { findLatestValidFrom } from "../harness/trust";
import { Cloud } from "../../../lib/alicloud/cloud";
import { Command } from "../../../lib/consul/commands";
import { decompressUserData } from "../../../lib/instance/boothook";
import { Tags } from "../../../lib/instance/tags";
import { UserData } from "../../../lib/instance/user-data";
import { applyUserData } from "../../../lib/instance/user-data-upload";
import { CommandResult } from "../../../lib/transport/transport";
import { loadSettings, Settings } from "../../../settings";
import { testedVersion } from "../runner/consul-binary";
import { readMinimalProdConfig } from "../program/edit";
import { Machine } from "./machine";
import { MachineCloud } from "./machine-cloud";

/** A server instance as the program declares it. */
export interface RenderedServer {
  readonly name: string;
  readonly address: string;
  readonly tags: Tags;
  readonly httpTokens: "required" | "optional";
  /** The user data as the machine receives it. Contains secrets. */
  readonly userData: string;
  /** The data disk's serial. Valid only with the default disk IDs of `createMockProviders`. */
  readonly serial: string;
}

export interface RenderedStack {
  /** In rollout order. */
  readonly servers: readonly RenderedServer[];
  /** The stack outputs, converted to strings. */
  readonly outputs: Readonly<Record<string, string>>;
  readonly rawOutputs: Record<string, unknown>;
}

/** Prefix for a `consul` command on a server. */
export const withManagementToken = "CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token";

/** A command for a server that succeeds if autopilot reports a healthy cluster with three voters. */
export const checkThreeHealthyVoters = `sed 's/^/X-Consul-Token: /' /etc/consul.management-token |
  curl -sSf -H @- http://127.0.0.1:8500/v1/operator/autopilot/state |
  python3 -c 'import json,sys; s=json.load(sys.stdin); sys.exit(not (s["Healthy"] and len(s["Voters"]) == 3))'`;

/** Returns the prod config for the Consul version under test, without the features that need a running cluster. */
export function getProdConfig(): Record<string, string> {
  return { ...readMinimalProdConfig(), "consul:version": testedVersion };
}

/** Returns the CIDRs of the servers' vSwitches. */
export function getProdVswitches(): string[] {
  const { nodes } = JSON.parse(stackConfig("prod")["consul:servers"] ?? "{}") as { nodes: { vswitchCidr: string }[] };
  return nodes.map(({ vswitchCidr }) => vswitchCidr);
}

/** Derives a stable 20-digit ID or serial for a fake disk. */
export function deriveDiskId(name: string): string {
  return createHash("sha256").update(name).digest("hex").slice(0, 20);
}

/**
 * Creates working random and tls providers, and mocks that accept every other resource. Reuse the result for every run
 * of the program, so that the secrets stay the same.
 * @param getDiskId maps a disk's resource name to its ID without "d-"
 * @param now the clock for issuing certificates; defaults to the host's
 */
export function createMockProviders(
  getDiskId: (name: string) => string = deriveDiskId,
  now?: () => Date,
): MockProviders {
  // This state file is never written.
  const local = new LocalProviders(join(tmpdir(), "consul-machines-no-such-file"), now);

  return {
    resource: (args) => {
      if (/^(random|tls):/.test(args.type)) return local.resource(args);

      const inputs = args.inputs as Record<string, unknown>;
      if (inputs.type === "kubernetes.io/service-account-token") {
        return { id: args.name, state: { ...inputs, data: fakeServiceAccountData("token") } };
      }

      const id = args.type.endsWith(":EcsDisk") ? `d-${getDiskId(args.name)}` : `${args.name}-id`;
      return { id, state: inputs };
    },
    call: () => ({ kubeConfig: "none" }),
  };
}

/** Runs the program for the prod stack under mocks. The outputs include the secrets. */
export async function renderProd(
  config: Readonly<Record<string, string>>,
  providers: MockProviders,
): Promise<RenderedStack> {
  const { resources, outputs } = await runProgram("prod", { ...config, "consul:exportSecrets": "true" }, providers);

  const servers = resources
    .filter(({ type }) => type === "alicloud:ecs/instance:Instance")
    .map(({ name, inputs }): RenderedServer => ({
      name: String(inputs.hostName),
      address: String(inputs.privateIp),
      tags: inputs.tags as Tags,
      httpTokens: inputs.httpTokens === "optional" ? "optional" : "required",
      userData: Buffer.from(String(inputs.userData), "base64").toString(),
      serial: deriveDiskId(`${name}-data`),
    }));

  const entries = Object.entries(outputs);
  return {
    servers,
    outputs: Object.fromEntries(entries.map(([name, { value }]) => [name, String(value)])),
    rawOutputs: Object.fromEntries(entries.map(([name, { value }]) => [name, value])),
  };
}

/** Returns a server's user data with its digests, as the rollout expects it. */
function toUserData({ userData, tags }: RenderedServer): UserData {
  const getTag = (name: string) => tags[name] ?? "";
  return {
    text: userData,
    config: getTag("consul-config"),
    start: getTag("consul-start"),
    files: getTag("consul-files"),
    paths: [],
  };
}

/** Returns the content of a file that the user data writes. */
function extractFile(userData: string, path: string): string {
  return new RegExp(`^put ${path} .*\\n([^]*?)^END_OF_FILE$`, "m").exec(decompressUserData(userData))?.[1] ?? "";
}

function extractCertificate({ userData }: RenderedServer): string {
  return extractFile(userData, "/etc/consul.d/server.pem");
}

function extractTrust(server: RenderedServer): ServerTrust {
  return {
    name: server.name,
    cert: pulumi.output(extractCertificate(server)),
    key: pulumi.secret(extractFile(server.userData, "/etc/consul.d/server-key.pem")),
    agentToken: pulumi.secret("none"),
    certValidFrom: pulumi.output(""),
    certExpires: pulumi.output(""),
  };
}

/**
 * Creates the rollout for a rendered stack. It must be the most recently rendered one, whose settings are still loaded.
 * @param gate replaces consul:gate
 */
export function createRollout(
  cloud: Cloud,
  { servers, outputs }: RenderedStack,
  gate: Settings["gate"],
  pollIntervalMs: number,
): EcsRollout {
  const getOutput = (name: string) => outputs[name] ?? "";

  return createLockingRollout(
    {
      cloud,
      pollIntervalMs,
      settings: { ...loadSettings(), gate },
      trust: {
        servers: servers.map(extractTrust),
        certificatesValidFrom: pulumi.output(findLatestValidFrom(servers.map(extractCertificate))),
        caCertificate: pulumi.output(getOutput("caCertificate")),
        gossipKeys: pulumi.secret([getOutput("gossipKey")]),
        agentToken: pulumi.secret(getOutput("agentToken")),
        managementToken: pulumi.secret(getOutput("managementToken")),
      },
    },
    "aly-consul",
  );
}

/**
 * Simulates `pulumi up` for instances that exist.
 * @param committedTags the tags in Pulumi's state, by server; updated in place
 * @param replaceImage what the provider does after the hook, if the image changes too
 */
export function updateServers(
  rollout: EcsRollout,
  servers: readonly RenderedServer[],
  committedTags: Record<string, Tags>,
  replaceImage?: (id: string) => Promise<void>,
): Promise<void> {
  async function deployServers(runHook: RunHook): Promise<void> {
    for (const { name, tags } of servers) {
      await runHook(
        name,
        { tags: committedTags[name], imageId: "old" },
        { tags, imageId: replaceImage ? "new" : "old" },
      );
      await replaceImage?.(`i-${name}`);
      committedTags[name] = tags;
    }
  }

  return simulateUpdate(rollout, collectUserData(servers), { deployServers });
}

export function collectUserData(servers: readonly RenderedServer[]): Map<string, UserData> {
  return new Map(servers.map((server) => [server.name, toUserData(server)]));
}

/** Applies user data to one machine without a rollout. Recomputes its digest, so a test may have edited it. */
export function applyOnMachine(machine: Machine, userData: string, mode: "reload" | "restart"): Promise<CommandResult> {
  const withoutDigest = userData
    .split("\n")
    .filter((line) => !line.startsWith("config="))
    .join("\n");
  const config = createHash("sha256").update(withoutDigest).digest("hex").slice(0, 16);
  const text = userData.replace(/^config=.*$/m, `config=${config}`);

  const id = `i-${machine.name}`;
  const cloud = new MachineCloud([machine]);
  const run = async (command: Command) => (await cloud.run([id], command)).get(id) ?? { problem: "no response" };
  return applyUserData(run, { text, config }, mode);
}
