import { reservePrefix } from "../support/local/addresses";
import { describeInsecureMigration } from "../support/local/insecure-migration";

/** The configuration that all nodes of the Docker walk-through share (docs/contributing/test-coverage.md). */
const legacyConfig = {
  datacenter: "dc1",
  log_level: "INFO",
  bind_addr: "0.0.0.0",
  client_addr: "0.0.0.0",
  ports: { dns: 8600, http: 8500, https: -1, server: 8300, serf_lan: 8301, serf_wan: 8302 },
  rejoin_after_leave: true,
  retry_join: ["172.20.0.2", "172.20.0.3", "172.20.0.4"],
  retry_interval: "30s",
  reconnect_timeout: "72h",
};

describeInsecureMigration("migrating the cluster from the Docker walk-through", {
  prefix: reservePrefix(),
  servers: [1, 2, 3].map((n) => `consul_server${n}`),
  clients: [1, 2].map((n) => `consul_client${n}`),
  server: { ...legacyConfig, server: true, bootstrap_expect: 3, ui: true },
  client: { ...legacyConfig, server: false, ui: false },
  settings: { "consul:datacenter": "dc1" },
});
