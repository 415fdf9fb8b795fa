import { inServerShell } from "./hints";
import { isTree, Tree } from "./tree";

export interface Refusal {
  readonly path: readonly string[];
  readonly reason: string;
}

const never = "nothing: this program does without, since whoever reaches Consul could run commands on the machine";
const fixed = "nothing: security groups, probes, Services and certificates count on what this program sets";

/** Keys that only this program sets. Keys below them are refused as well. */
const kept = {
  "datacenter primary_datacenter": "consul:datacenter",
  log_level: "consul:logLevel",
  "telemetry.prometheus_retention_time": "consul:telemetryRetention",
  "telemetry.disable_hostname": "nothing: monitoring/ counts on the names of metrics without host names",
  "performance.raft_multiplier": "consul:raftMultiplier",
  "ui ui_dir ui_content_path ui_config.enabled ui_config.dir ui_config.content_path": "consul:servers.ui",
  "encrypt encrypt_verify_incoming encrypt_verify_outgoing disable_keyring_file": "consul:gossip",
  "tls auto_encrypt auto_config": "consul:certificates",
  connect: "nothing: agents have their certificates from the authority that it sets up",
  acl: "consul:apps for an application's token and rules; the program's own ACLs stay as they are",
  "node_meta.trust": "another name: by this one the program knows which keys a node was started with",
  "retry_join retry_max": "consul:servers.nodes, or consul:migration.servers for a cluster that is moved here",
  "server bootstrap bootstrap_expect read_replica":
    "nothing: who is a server follows from consul:servers and consul:agents",
  "node_name node_id disable_host_node_id": "consul:servers.nodes[].name; agents are called as their nodes",
  "bind_addr advertise_addr advertise_addr_ipv4 advertise_addr_ipv6 advertise_addr_wan advertise_addr_wan_ipv4": fixed,
  "advertise_addr_wan_ipv6 serf_lan serf_wan serf_lan_allowed_cidrs addresses client_addr ports unix_sockets": fixed,
  domain: "nothing: certificates, CoreDNS and applications count on .consul; alt_domain is a second name",
  data_dir: "consul:agents.hostDataPath; servers have their data on their own disks",
  autopilot: `\`consul operator autopilot set-config\` ${inServerShell}: Consul reads this key when a cluster begins, and never again`,
  "rejoin_after_leave skip_leave_on_interrupt server_rejoin_age_max":
    "nothing: a restart must not look like a departure",
  leave_on_terminate: "consul:agents.leaveOnStop; servers never leave by themselves",
  advertise_reconnect_timeout: "consul:agents.reconnectTimeout",
  "service services": "consul:agents.registerMember, or consul:apps: a token of its own for what registers",
  "disable_remote_exec enable_script_checks enable_local_script_checks": never,
  auto_reload_config: "nothing: `pulumi up` reloads Consul once all files are in place",
};

const keptFromAgents = { recursors: "consul:agents.recursors" };

/** Maps in which this program sets keys: a list or a number in the place of the map would take these keys away. */
const sharedMaps =
  "dns_config dns_config.service_ttl http_config limits node_meta performance telemetry ui_config".split(" ");

const secretName = /(secret|token|password|passwd|credentials?)$/;

/** What of extra configuration may not be there. Consul itself refuses keys that it does not know, when it starts. */
export function refusedConfig(extra: Tree, role: "server" | "agent"): Refusal[] {
  const all = Object.entries({ ...kept, ...(role === "agent" ? keptFromAgents : {}) });
  const instead = new Map(all.flatMap(([keys, to]) => keys.split(" ").map((key) => [key, to])));
  const reasonAgainst = (name: string, value: unknown): string | undefined => {
    const to = instead.get(name);
    if (to !== undefined) return to.startsWith("nothing") ? to : `${to} instead: this key is the program's`;
    if (secretName.test(name)) return "nothing secret: this configuration is kept in plain text";
    if (value === null) return "a value; leave the key out for what this program or Consul sets";
    if (sharedMaps.includes(name) && !isTree(value)) return "a map: its keys are merged with those of this program";
    return undefined;
  };
  const look = (tree: Tree, above: readonly string[]): Refusal[] =>
    Object.entries(tree).flatMap(([key, value]) => {
      const path = [...above, key];
      // Consul reads `Encrypt` as `encrypt`.
      const reason = reasonAgainst(path.join(".").toLowerCase(), value);
      if (reason !== undefined) return [{ path, reason }];
      return isTree(value) ? look(value, path) : [];
    });
  return look(extra, []);
}
