import { basename } from "path";
import { AclObject } from "../../../lib/consul/acl/objects";
import { ports } from "../../../lib/consul/config/node-config";
import { ConsulFile, ConsulNode } from "../../../lib/consul/node";
import { buildLeaderProbe, buildPodCommand, podLayout } from "../../../lib/pod/pod";
import { readApiScript } from "../../../lib/consul/scripts";
import { ClusterSpec } from "../../local-cluster/cluster-spec";

export interface ComposeProject {
  /** The content of compose.yaml. */
  readonly compose: Record<string, unknown>;
  /** The files that compose.yaml mounts, with paths relative to it. */
  readonly files: readonly ConsulFile[];
}

const serviceDefaults = {
  init: true,
  user: `${podLayout.user}:${podLayout.group}`,
  read_only: true,
  tmpfs: ["/tmp"],
  cap_drop: ["ALL"],
  security_opt: ["no-new-privileges:true"],
};

function formatHttpUrl({ address }: ConsulNode): string {
  return `http://${address}:${ports.http}`;
}

/** Collects the files of all containers as Compose's top-level `configs` and `secrets`. */
class Mounts {
  readonly files: ConsulFile[] = [];
  readonly configs: Record<string, object> = {};
  readonly secrets: Record<string, object> = {};

  /** Adds the files of one service. @returns that service's `configs` and `secrets` */
  add(service: string, files: readonly ConsulFile[]): object {
    return {
      configs: files.filter((file) => !file.secret).map((file) => this.mount(service, file)),
      secrets: files.filter((file) => file.secret).map((file) => this.mount(service, file)),
    };
  }

  private mount(service: string, { path: target, content, mode, secret }: ConsulFile): object {
    const source = `${service}-${basename(target)}`.replace(/[^a-zA-Z0-9._-]/g, "-");
    const path = `${secret ? "secrets" : "configs"}/${source}`;

    this.files.push({ path, content, mode, secret });
    (secret ? this.secrets : this.configs)[source] = { file: `./${path}` };
    return { source, target };
  }
}

function buildNodeService(node: ConsulNode, publishUi: boolean, mounts: Mounts): object {
  return {
    ...serviceDefaults,
    hostname: node.name,
    entrypoint: buildPodCommand(node),
    command: [],
    restart: "unless-stopped",
    stop_grace_period: "30s",
    networks: { consul: { ipv4_address: node.address } },
    volumes: [`${node.name}-data:${podLayout.dataDir}`],
    ...mounts.add(node.name, node.files),
    healthcheck: {
      test: ["CMD", ...buildLeaderProbe(formatHttpUrl(node))],
      interval: "5s",
      timeout: "5s",
      retries: 3,
      start_period: "60s",
    },
    ...(publishUi ? { ports: [`127.0.0.1:${ports.http}:${ports.http}`] } : {}),
    // auto_encrypt needs the agent token, which exists only after the ACL job has run.
    ...(node.role === "agent" ? { depends_on: { acl: { condition: "service_completed_successfully" } } } : {}),
  };
}

/** A one-off service that creates the ACL policies and tokens. */
function buildAclJob(
  servers: readonly ConsulNode[],
  aclObjects: readonly AclObject[],
  managementToken: string,
  mounts: Mounts,
): object {
  const script = { path: "/acl/acl.sh", mode: "0644", content: readApiScript("host/shared/acl.sh"), secret: false };
  const token = { path: "/run/secrets/management-token", mode: "0600", content: `${managementToken}\n`, secret: true };
  const objects = aclObjects.map(({ file, content }) => ({
    path: `/acl/objects/${file}`,
    mode: "0600",
    content,
    secret: true,
  }));

  return {
    ...serviceDefaults,
    entrypoint: ["/bin/sh", script.path, "/acl/objects"],
    command: [],
    restart: "on-failure",
    networks: ["consul"],
    environment: { CONSUL_HTTP_ADDR: servers.map(formatHttpUrl).join(" "), CONSUL_HTTP_TOKEN_FILE: token.path },
    depends_on: Object.fromEntries(servers.map(({ name }) => [name, { condition: "service_healthy" }])),
    ...mounts.add("acl", [script, token, ...objects]),
  };
}

/** Builds a Compose project from nodes that already have container paths and addresses. */
export function buildComposeProject(
  { nodes, acl, managementToken }: Pick<ClusterSpec, "nodes" | "acl" | "managementToken">,
  image: string,
  subnet: string,
): ComposeProject {
  const mounts = new Mounts();
  const servers = nodes.filter(({ role }) => role === "server");

  const services: Record<string, object> = {};
  for (const node of nodes) services[node.name] = { image, ...buildNodeService(node, node === servers[0], mounts) };
  services.acl = { image, ...buildAclJob(servers, acl, managementToken, mounts) };

  return {
    compose: {
      name: "consul",
      services,
      networks: { consul: { ipam: { config: [{ subnet: `${subnet}.0/24` }] } } },
      volumes: Object.fromEntries(nodes.map(({ name }) => [`${name}-data`, {}])),
      configs: mounts.configs,
      secrets: mounts.secrets,
    },
    files: mounts.files,
  };
}
