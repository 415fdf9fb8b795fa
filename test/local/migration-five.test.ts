import { findPreviousConsul } from "../../hack/harness/previous-consul";
import { testedVersion } from "../support/consul-binary";
import { movesOpenCluster } from "../support/local/insecure-migration";

/** What the guide with servers on physical machines and a DaemonSet writes into the ConfigMap (docs/origins.md). */
const written = {
  datacenter: "dc1",
  client_addr: "0.0.0.0",
  bind_addr: '{{ GetInterfaceIP "eth0" }}',
  data_dir: "/consul/data",
  retry_interval: "20s",
  retry_join: [1, 2, 3, 4, 5].map((n) => `10.111.67.${n}`),
  enable_local_script_checks: true,
  log_file: "/var/log/",
  log_level: "trace",
  pid_file: "/var/run/consul.pid",
  performance: { raft_multiplier: 1 },
  telemetry: { prometheus_retention_time: "300s", disable_hostname: true },
};

movesOpenCluster("moving five servers of an earlier Consul", {
  prefix: "127.69.0",
  servers: [1, 2, 3, 4, 5].map((n) => `em-${n}`),
  clients: [1, 2].map((n) => `node-${n}`),
  server: { ...written, server: true, bootstrap_expect: 5 },
  client: written,
  settings: { "consul:datacenter": "dc1" },
  consul: async () => (await findPreviousConsul(testedVersion)).binary,
});
