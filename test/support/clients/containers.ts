// How each client is started. Everything that concerns Consul comes from its row.

import { realpathSync, writeFileSync } from "fs";
import { hostname } from "os";
import { dirname, join } from "path";
import { cacheName } from "../../../lib/node-cache/config";
import { coreDnsPort } from "../local/coredns";
import { createTempDir } from "../runner/temp-dir";
import { ClientRow, parseLines } from "./table";

/** What a pod runs, apart from the environment that the stack and its row give it. */
export interface Container {
  readonly command: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** Every container that serves HTTP uses this port. */
export const httpPort = 8080;

/** Dubbo rejects a loopback address, but not a name for one. */
function formatHostName(address: string): string {
  return `pod-${address.replaceAll(".", "-")}.test`;
}

function writeConfig(name: string, content: string | object): string {
  const file = join(createTempDir(), name);
  writeFileSync(file, typeof content === "string" ? content : JSON.stringify(content));
  return file;
}

export function buildJavaCommand(build: string, ...options: string[]): string[] {
  const startQuickly = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m"];
  return ["java", ...startQuickly, ...options, "-cp", `${build}/classes:${build}/dependency/*`, "demo.App"];
}

export function describeTraefik(binary: string, row: ClientRow, address: string): Container {
  const options = [`--entryPoints.web.address=${address}:${httpPort}`, "--global.checkNewVersion=false"];
  return { command: [binary, ...options, ...row.lines] };
}

export function describeSpringGateway(build: string, address: string): Container {
  return {
    command: buildJavaCommand(build),
    env: {
      SERVER_ADDRESS: address,
      SPRING_APPLICATION_NAME: "gateway",
      SPRING_CLOUD_CONSUL_CONFIG_ENABLED: "false",
      SPRING_CLOUD_CONSUL_DISCOVERY_IPADDRESS: address,
    },
  };
}

/** @param nameserver takes the place of the one in a pod's resolv.conf, because it is not on port 53 */
export function describeHaproxy(row: ClientRow, nameserver: string, address: string): Container {
  const [resolvers, ...lines] = row.lines;
  const template = lines.pop() ?? "";
  const config = `
defaults
  mode http
  retries 0
  timeout connect 10s
  timeout client 30s
  timeout server 30s
${resolvers}
  ${lines.join("\n  ").replace("parse-resolv-conf", `nameserver dns ${nameserver}:${coreDnsPort}`)}
frontend web
  bind ${address}:${httpPort}
  http-request return status 200 content-type text/plain lf-string %[nbsrv(many)] if { path /many }
  default_backend orders
backend orders
  ${template}
backend many
  ${template.replaceAll("orders", "many")}
`;
  return { command: ["/usr/sbin/haproxy", "-db", "-f", writeConfig("haproxy.cfg", config)] };
}

export function describePrometheus(
  binary: string,
  row: ClientRow,
  { hostIp, datacenter }: { hostIp: string; datacenter: string },
  address: string,
): Container {
  const lines = row.lines.map((line) => line.replace(`${cacheName}.consul.svc`, hostIp).replace("dc1", datacenter));
  const discovery = { ...parseLines(lines), services: ["orders", "consul-members"] };
  const file = writeConfig("prometheus.yml", { scrape_configs: [{ job_name: "all", consul_sd_configs: [discovery] }] });

  const options = [`--web.listen-address=${address}:${httpPort}`, `--storage.tsdb.path=${dirname(file)}/data`];
  return { command: [binary, `--config.file=${file}`, ...options] };
}

export function describeMicronaut(build: string, name: string, address: string): Container {
  return {
    command: buildJavaCommand(build),
    env: { MICRONAUT_APPLICATION_NAME: name, MICRONAUT_SERVER_HOST: address },
  };
}

export function describeDubbo(build: string, role: "provider" | "consumer", address: string): Container {
  const prefix = address.replace(/\d+$/, "");
  const addresses = Array.from({ length: 254 }, (_, index) => `${prefix}${index + 1}`);
  const entries = [`${address} ${hostname()}`, ...addresses.map((other) => `${other} ${formatHostName(other)}`)];
  const hosts = writeConfig("hosts", entries.join("\n"));

  const opens = ["lang", "math"].map((name) => `--add-opens=java.base/java.${name}=ALL-UNNAMED`);
  const command = buildJavaCommand(build, ...opens, `-Djdk.net.hosts.file=${hosts}`, `-Duser.home=${dirname(hosts)}`);
  return { command: [...command, role], env: { DUBBO_IP_TO_BIND: formatHostName(address) } };
}

export function describePatroni(build: string, postgres: string, row: ClientRow, address: string): Container {
  const directory = createTempDir();
  const file = writeConfig("patroni.yml", {
    scope: "orders-db",
    name: formatHostName(address),
    restapi: { listen: `${address}:${httpPort}`, connect_address: `${address}:${httpPort}` },
    bootstrap: { dcs: parseLines(row.lines), initdb: ["no-sync"] },
    postgresql: {
      listen: `${address}:5432`,
      connect_address: `${address}:5432`,
      bin_dir: dirname(realpathSync(postgres)),
      data_dir: join(directory, "data"),
      pgpass: join(directory, "pgpass"),
      pg_hba: ["host all all 127.0.0.0/8 trust", "host replication all 127.0.0.0/8 trust"],
      parameters: { unix_socket_directories: directory },
      authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
    },
  });

  // PostgreSQL does not run as root.
  const asNobody = ["unshare", "--map-user=65534", "--map-group=65534"];
  return { command: [...asNobody, "python3", "-m", "patroni", file], env: { PYTHONPATH: join(build, "lib") } };
}
