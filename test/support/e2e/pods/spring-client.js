// Sends the requests of examples/spring-stock, at a fraction of a JVM's cost. test/local/spring-app.test.ts compares the two.
"use strict";
const { Agent, request } = require("http");
const { setTimeout: sleep } = require("timers/promises");
const { gunzipSync } = require("zlib");

const { env } = process;
const getSetting = (key) => env[`SPRING_CLOUD_CONSUL_DISCOVERY_${key}`];

const name = env.SPRING_APPLICATION_NAME ?? "orders";
const instanceId = getSetting("INSTANCEID") ? `${name}-${env.POD_IP.replaceAll(".", "-")}-8080` : name;
const ttl = getSetting("HEARTBEAT_ENABLED") === "true" ? getSetting("HEARTBEAT_TTL") : undefined;
const configFolders = [`config/${name}/`, "config/application/"];
const configWaitSeconds = Number(env.SPRING_CLOUD_CONSUL_CONFIG_WATCH_WAITTIME ?? 55);

/** The JDK's client offers HTTP/2 in every request. */
const jdkHeaders = {
  Connection: "Upgrade, HTTP2-Settings",
  Upgrade: "h2c",
  "HTTP2-Settings": "AAEAAEAAAAIAAAAAAAMAAAAAAAQBAAAAAAUAAEAAAAYABgAA",
  "Accept-Encoding": "gzip, deflate",
};

/** @returns the status, headers and body of the response */
function send(url, { body, timeoutMs, ...options }) {
  return new Promise((resolve, reject) => {
    const outgoing = request(url, options, (response) => {
      const chunks = [];
      response.on("data", (chunk) => chunks.push(chunk)).on("error", reject);
      response.on("end", () =>
        resolve({ status: response.statusCode, headers: response.headers, body: Buffer.concat(chunks) }),
      );
    });
    const timer = setTimeout(() => outgoing.destroy(new Error("timeout")), timeoutMs);

    outgoing.on("close", () => clearTimeout(timer));
    outgoing.on("error", (error) => reject(Object.assign(error, { wasReused: outgoing.reusedSocket })));
    outgoing.end(body);
  });
}

async function repeat(label, pauseMs, operation, onError) {
  for (;;) {
    await operation().catch((error) => onError(`${label} ${error.code ?? error.message}`));
    await sleep(pauseMs);
  }
}

/** One process's connections to Consul. Every method throws if Consul responds with an error, or too late. */
class SpringClient {
  #agent = new Agent({ keepAlive: true });
  /** The last index of each path. */
  #indexes = new Map();

  constructor(address, token, timeoutMs) {
    Object.assign(this, { address, token, timeoutMs });
  }

  /** Loads the configuration, and registers. */
  async start(podIp) {
    await this.readConfig();
    await this.#get(`kv/${configFolders[1]}`, "?recurse");
    await this.register(podIp);
  }

  async readConfig() {
    const entries = await this.#get(`kv/${configFolders[0]}`, "?recurse");
    if (!entries?.[0]?.Value) throw new Error("no configuration");
  }

  async readFolders() {
    for (const folder of configFolders) await this.#get(`kv/${folder}`, "?recurse");
  }

  async register(podIp, id = instanceId) {
    const check = {
      ...(ttl ? { TTL: ttl } : { HTTP: `http://${podIp}:8080/actuator/health`, Header: {}, Interval: "10s" }),
      DeregisterCriticalServiceAfter: getSetting("HEALTHCHECKCRITICALTIMEOUT"),
    };
    const service = {
      ID: id,
      Name: name,
      Address: podIp,
      Port: 8080,
      Tags: [],
      Meta: { secure: "false" },
      Check: check,
    };
    await this.#request("PUT", "agent/service/register", { body: JSON.stringify(service) });
  }

  async deregister(id = instanceId) {
    await this.#request("PUT", `agent/service/deregister/${id}`);
  }

  /** By default, also returns the instances whose checks fail. */
  findInstances(service) {
    return this.#get(`health/service/${service}`, `?passing=${getSetting("QUERYPASSING") ?? false}`);
  }

  /** What /actuator/health depends on. */
  async checkHealth() {
    if (env.MANAGEMENT_HEALTH_CONSUL_ENABLED === "false") return;

    await this.#request("GET", "catalog/services");
    await this.#request("GET", "status/leader", { isAnonymous: true });
    await this.#request("GET", "catalog/services", { isAnonymous: true });
  }

  async watchCatalog() {
    await this.#watch("catalog/services", "?", 2);
  }

  async watchConfig() {
    for (const folder of configFolders) await this.#watch(`kv/${folder}`, "?recurse&", configWaitSeconds);
  }

  /** Runs the watches and the heartbeat until the process exits. */
  startBackgroundTasks(onError) {
    void repeat("catalog watch", 1000, () => this.watchCatalog(), onError);
    void repeat("config watch", 1000, () => this.watchConfig(), onError);
    if (!ttl) return;

    const intervalMs = 1000 * parseInt(ttl) * getSetting("HEARTBEAT_INTERVALRATIO");
    void repeat("heartbeat", intervalMs, () => this.#request("PUT", `agent/check/pass/service:${instanceId}`), onError);
  }

  close() {
    this.#agent.destroy();
  }

  #watch(path, queryStart, seconds) {
    const index = this.#indexes.has(path) ? `&index=${this.#indexes.get(path)}` : "";
    // A watch that resumes at another agent waits again.
    return this.#get(path, `${queryStart}wait=${seconds}s${index}`, 3 * seconds * 1000);
  }

  async #get(path, query, waitMs) {
    const { status, headers, body } = await this.#request("GET", path + query, { waitMs });
    this.#indexes.set(path, headers["x-consul-index"]);
    if (status === 404) return undefined;
    return JSON.parse(headers["content-encoding"] === "gzip" ? gunzipSync(body) : body);
  }

  async #request(method, path, { body, isAnonymous = false, waitMs = 0 } = {}) {
    const headers = {
      ...jdkHeaders,
      ...(isAnonymous ? {} : { "X-Consul-Token": this.token }),
      ...(body ? { "Content-Type": "application/json", "Transfer-Encoding": "chunked" } : { "Content-Length": 0 }),
    };
    const deadline = Date.now() + this.timeoutMs + waitMs;
    const attempt = () =>
      send(`${this.address}/v1/${path}`, {
        method,
        headers,
        body,
        agent: this.#agent,
        timeoutMs: deadline - Date.now(),
      });

    const response = await attempt().catch((error) => {
      // The JDK repeats a GET once if a pooled connection closes without a response.
      if (method === "GET" && error.wasReused && error.code === "ECONNRESET") return attempt();
      throw error;
    });

    const { status } = response;
    const isEmptyFolder = status === 404 && path.startsWith("kv/");
    if (status !== 200 && !isEmptyFolder) throw Object.assign(new Error(`HTTP ${status}`), { status });
    return response;
  }
}

module.exports = { repeat, send, SpringClient };
