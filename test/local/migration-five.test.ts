import { findPreviousConsul } from "../support/harness/previous-consul";
import { testedVersion } from "../support/runner/consul-binary";
import { reservePrefix } from "../support/local/addresses";
import { describeInsecureMigration } from "../support/local/insecure-migration";

/** The ConfigMap from the guide that runs servers on physical hosts and agents in a DaemonSet (docs/contributing/test-coverage.md). */
const legacyConfig = {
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

describeInsecureMigration("migrating five servers that run an earlier Consul version", {
  prefix: reservePrefix(),
  servers: [1, 2, 3, 4, 5].map((n) => `em-${n}`),
  clients: [1, 2].map((n) => `node-${n}`),
  server: { ...legacyConfig, server: true, bootstrap_expect: 5 },
  client: legacyConfig,
  settings: { "consul:datacenter": "dc1" },
  consul: async () => (await findPreviousConsul(testedVersion)).binary,
});
