/**
 * The hand-built deployment that this program replaces (docs/contributing/test-coverage.md): three servers with ACLs and gossip encryption
 * but no TLS, and a DaemonSet that keeps that write-up's Consul options, probes, hooks and update pace. The write-up has
 * no DNS, so `.consul` is forwarded as in HashiCorp's guide: to a Service over all agents, with `cache 30`.
 */
import { randomBytes, randomUUID } from "crypto";
import { ports } from "../../lib/consul/config/node-config";
import { testedVersion } from "../../test/support/runner/consul-binary";
import { imageRegistry, images } from "../../test/support/e2e/images";
import { dataDiskMiB } from "../../test/support/e2e/region-api";
import { consulNamespace, Deployment, Site } from "../../test/support/e2e/testbed";
import { appNamespace, apps } from "../../test/support/e2e/workload";
import { Machine } from "../../test/support/system/machine";

const agentDaemonSet = "daemonset/consul-client";
const tokenFile = "/etc/consul.token";
const consul = `CONSUL_HTTP_TOKEN_FILE=${tokenFile} consul`;
const dnsAddress = "172.21.0.53";
const labels = { app: "consul", "app.kubernetes.io/component": "agent" };

export async function deployBaseline(site: Site): Promise<Deployment> {
  const { kubectl, servers } = site;
  const token = randomUUID();
  const sharedConfig = {
    datacenter: "aly-consul",
    client_addr: "0.0.0.0",
    rejoin_after_leave: true,
    retry_join: servers.map(({ address }) => address),
    encrypt: randomBytes(32).toString("base64"),
    acl: { enabled: true, default_policy: "deny", down_policy: "extend-cache", tokens: { agent: token } },
  };

  const acl = { ...sharedConfig.acl, tokens: { agent: token, initial_management: token } };
  const serverConfig = { ...sharedConfig, acl, server: true, bootstrap_expect: 3, data_dir: "/opt/consul/data" };
  await Promise.all(servers.map((server) => startServer(site, server, serverConfig, token)));
  await allowAnonymousLookups(servers);

  const agentConfig = { ...sharedConfig, bind_addr: '{{ GetInterfaceIP "eth0" }}', data_dir: "/consul/data" };
  await kubectl.apply(...buildManifests(agentConfig, token));
  await kubectl.waitForRollout(consulNamespace, agentDaemonSet);

  const setImage = (image: string) =>
    kubectl.run(["set", "image", "-n", consulNamespace, agentDaemonSet, `*=${image}`]);

  return {
    agentDaemonSet,
    springDiscovery: "none",
    tokenFile,
    async updateAgents(limit) {
      try {
        await kubectl.restart(consulNamespace, agentDaemonSet, limit?.seconds);
        return "";
      } catch (error) {
        await kubectl.run(["rollout", "undo", "-n", consulNamespace, agentDaemonSet]);
        throw error;
      }
    },
    async deployBadImage() {
      await setImage(`${imageRegistry}/consul:missing`);
      return kubectl.waitForRollout(consulNamespace, agentDaemonSet, 60).then(() => "", String);
    },
    async revertImage() {
      await setImage(images.consul);
      await kubectl.waitForRollout(consulNamespace, agentDaemonSet);
    },
    async setLogLevel(level) {
      const data = { "log.json": JSON.stringify({ log_level: level }) };
      await kubectl.run(["patch", "-n", consulNamespace, "configmap/consul-client", "-p", JSON.stringify({ data })]);

      const reload = `until grep -qs ${level} /consul/config/log.json; do sleep 1; done; kill -HUP 1`;
      for (const { metadata } of await kubectl.listPods(consulNamespace, "app=consul")) {
        await kubectl.run(["exec", "-n", consulNamespace, metadata?.name ?? "", "--", "sh", "-c", reload]);
      }
    },
    async saveSnapshot(leader) {
      await leader.waitUntil(`${consul} snapshot save /root/saved.snap`);
      return () => leader.run(`${consul} snapshot restore /root/saved.snap`);
    },
    remove: () => undefined,
  };
}

async function startServer({ network }: Site, server: Machine, config: object, token: string): Promise<void> {
  const disk = await network.createDisk({ serial: server.name, size: dataDiskMiB });
  await server.attach(disk);
  await server.boot();

  const architecture = process.arch === "arm64" ? "arm64" : "amd64";
  const zip = `${network.mirror.url}/${testedVersion}/consul_${testedVersion}_linux_${architecture}.zip`;
  const script = `set -e
    curl -sf -o /run/consul.zip ${zip}
    python3 -m zipfile -e /run/consul.zip /usr/local/bin
    chmod +x /usr/local/bin/consul
    mkfs.ext4 -q /dev/${disk.device}
    mkdir /opt/consul
    echo '${token}' >${tokenFile}
    echo '${JSON.stringify({ ...config, bind_addr: server.address })}' >/etc/consul.json
    cat >/etc/systemd/system/consul.service <<'END'
[Unit]
After=network-online.target
Wants=network-online.target
[Service]
ExecStartPre=-/bin/mount /dev/${disk.device} /opt/consul
ExecStart=/usr/local/bin/consul agent -config-file=/etc/consul.json
Restart=on-failure
RestartSec=5
[Install]
WantedBy=multi-user.target
END
    systemctl enable --now consul`;
  await server.run("bash", { input: script });
}

/** DNS queries carry no token. */
async function allowAnonymousLookups([server]: readonly Machine[]): Promise<void> {
  const rules = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }';

  await server?.waitUntil(`${consul} acl policy create -name dns -rules '${rules}'`, 180);
  await server?.waitUntil(`${consul} acl token update -id anonymous -policy-name dns`);
}

function buildManifests(agentConfig: object, token: string): object[] {
  const create = (kind: string, name: string, fields: object, namespace = consulNamespace) => ({
    apiVersion: kind === "DaemonSet" ? "apps/v1" : "v1",
    kind,
    metadata: { name, namespace },
    ...fields,
  });
  const dnsPorts = ["UDP", "TCP"].map((protocol) => ({
    name: protocol.toLowerCase(),
    protocol,
    port: 53,
    targetPort: ports.dns,
  }));
  const stubDomain = `consul {\n  errors\n  cache 30\n  forward . ${dnsAddress}\n}\n`;

  return [
    { apiVersion: "v1", kind: "Namespace", metadata: { name: consulNamespace } },
    create("ConfigMap", "consul-client", { data: { "consul.json": JSON.stringify(agentConfig) } }),
    create("DaemonSet", "consul-client", { spec: buildDaemonSetSpec() }),
    create("Service", "consul-dns", { spec: { clusterIP: dnsAddress, selector: labels, ports: dnsPorts } }),
    create("ConfigMap", "coredns-custom", { data: { "consul.server": stubDomain } }, "kube-system"),
    ...apps.map(({ name }) => create("Secret", `${name}-consul-token`, { stringData: { token } }, appNamespace)),
  ];
}

function buildDaemonSetSpec(): object {
  const runShell = (script: string) => ({ exec: { command: ["/bin/sh", "-c", script] } });
  const reloadOnceUp =
    "for _ in $(seq 30); do if curl -s 127.0.0.1:8500/v1/agent/self; then consul reload; exit 0; fi; sleep 2; done; exit 1";

  const container = {
    name: "consul",
    image: images.consul,
    command: ["consul", "agent", "-config-dir=/consul/config"],
    lifecycle: { postStart: runShell(reloadOnceUp), preStop: runShell("consul leave") },
    livenessProbe: { tcpSocket: { port: ports.http }, initialDelaySeconds: 30 },
    readinessProbe: { httpGet: { path: "/v1/status/leader", port: ports.http }, initialDelaySeconds: 60 },
    resources: { requests: { memory: "256Mi", cpu: "200m" }, limits: { memory: "1024Mi", cpu: "1000m" } },
    volumeMounts: [
      { name: "config", mountPath: "/consul/config" },
      { name: "data", mountPath: "/consul/data" },
    ],
  };
  const volumes = [
    { name: "config", configMap: { name: "consul-client" } },
    { name: "data", hostPath: { path: "/data/consul/data", type: "DirectoryOrCreate" } },
  ];

  return {
    minReadySeconds: 60,
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { hostNetwork: true, containers: [container], volumes } },
  };
}
