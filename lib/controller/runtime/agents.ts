// The HTTP API of the agent on each node.

import { Agent, IncomingMessage } from "http";
import { setTimeout as sleep } from "timers/promises";
import { Catalog, HealthObject, summarizeCatalog } from "./catalog";
import type { Check } from "./checks";
import { hasStatus, HttpError, readJson, readText, Request, send } from "./http";
import { CheckObject, checkPrefix, Instance, isAddedCheck, ServiceObject, summarizeInstances } from "./instance";

export interface Watcher {
  readonly getNodeName: () => string;
  /** The node's instances or checks may have changed. */
  readonly onChange: () => void;
  /** Receives the controller's checks in the catalog, or undefined if they are unknown. */
  readonly onAddedChecks: (checks: readonly CheckObject[] | undefined) => void;
}

interface ReadOptions {
  /** Waits for an agent that is blocked. */
  readonly isPatient?: boolean;
  /** Saves a request if only the addresses matter. */
  readonly omitsChecks?: boolean;
}

/** Each function takes the node's address. A change to an instance that no longer exists succeeds. */
export interface Agents {
  /** Nothing is sent to any other node. */
  readonly exists: (ip: string) => boolean;
  readonly isUp: (ip: string) => Promise<boolean>;
  readonly readInstances: (ip: string, options?: ReadOptions) => Promise<Instance[]>;
  readonly readCatalog: (ip: string, service: string) => Promise<Catalog>;
  /** Rejects unless the agent reaches a leader that accepts the token. The agent itself would use its cache of tokens. */
  readonly checkLeader: (ip: string, nodeName: string) => Promise<void>;
  readonly expireHeartbeat: (ip: string, checkId: string) => Promise<void>;
  readonly addCheck: (ip: string, instanceId: string, check: Check) => Promise<void>;
  readonly removeCheck: (ip: string, checkId: string) => Promise<void>;
  readonly deregister: (ip: string, instanceId: string) => Promise<void>;
  /** @returns a function that stops it */
  readonly watch: (ip: string, watcher: Watcher) => () => void;
}

const readTimeoutMs = 3000;
/** Without a leader, each attempt to sync a new instance locks the agent's state for 7 s or more. */
const patientReadTimeoutMs = 90_000;
/** A node's kernel accepts a connection however busy the agent is. This allows for one lost packet. */
const aliveTimeoutMs = 1200;
const slowPingMs = 400;
/** Removing a check waits for its last request. */
const writeTimeoutMs = 8000;
/** Consul's longest blocking query. It adds up to a sixteenth. */
const waitSeconds = 600;
const maxWatchPauseMs = 5000;
/** Filters keep the responses small on a node with many instances. The index still covers every check. */
const addedChecksFilter = encodeURIComponent(`CheckID contains "${checkPrefix}"`);
const noChecksFilter = encodeURIComponent('CheckID == ""');

/** @param token empty if Consul has no ACLs */
export function connectToAgents(port: number, token: string, exists: Agents["exists"]): Agents {
  // TCP keepalive notices a node that has lost power during a blocking query.
  const agent = new Agent({ keepAlive: true, keepAliveMsecs: 15_000, maxFreeSockets: 2, timeout: 60_000 });
  const headers = token === "" ? {} : { "X-Consul-Token": token };

  async function request(ip: string, path: string, options: Request): Promise<IncomingMessage> {
    if (!exists(ip)) throw new Error("no agent pod is on this node");
    return send(`http://${ip}:${port}/${path}`, { agent, headers, connectTimeoutMs: readTimeoutMs, ...options });
  }

  async function list<T>(ip: string, path: string, options: Partial<Request> = {}): Promise<T[]> {
    const response = await request(ip, `v1/${path}`, { timeoutMs: readTimeoutMs, ...options });
    return Object.values(await readJson<Record<string, T>>(response));
  }

  async function put(ip: string, path: string, body?: object): Promise<void> {
    try {
      await readText(await request(ip, `v1/agent/${path}`, { method: "PUT", body, timeoutMs: writeTimeoutMs }));
    } catch (error) {
      if (!hasStatus(error, 404)) throw error;
    }
  }

  async function ping(ip: string): Promise<boolean> {
    const timeouts = { connectTimeoutMs: aliveTimeoutMs, timeoutMs: writeTimeoutMs };
    try {
      await readText(await request(ip, "", { agent: false, headers: {}, ...timeouts }));
      return true;
    } catch (error) {
      return error instanceof HttpError;
    }
  }

  /** The agent has no blocking query for its own list of instances, but it syncs every change to the catalog at once. */
  async function follow(ip: string, endpoint: string, watcher: Watcher, signal: AbortSignal): Promise<void> {
    const hasChecks = endpoint === "health/node";
    const filter = hasChecks ? `&filter=${addedChecksFilter}` : "";

    for (let index = "0", failures = 0; !signal.aborted;) {
      const previous = index;
      try {
        const path = `v1/${endpoint}/${encodeURIComponent(watcher.getNodeName())}?stale&index=${index}&wait=${waitSeconds}s`;
        const response = await request(ip, path + filter, { signal, timeoutMs: waitSeconds * 1100 });
        const text = await readText(response);
        if (hasChecks) watcher.onAddedChecks((JSON.parse(text) as CheckObject[]).filter(isAddedCheck));
        index = String(response.headers["x-consul-index"] ?? 0);
        failures = 0;
      } catch {
        if (hasChecks) watcher.onAddedChecks(undefined);
        index = "0";
        failures++;
      }

      // Without the servers, only the agent itself knows of a change.
      if (index !== previous || failures > 0) watcher.onChange();
      await sleep(Math.min(100 + failures * 500, maxWatchPauseMs));
    }
  }

  return {
    exists,

    async isUp(ip) {
      const first = ping(ip);
      // Only another connection tells a busy agent from a node that has failed since it accepted the first.
      return (await Promise.race([first, sleep(slowPingMs, undefined)])) ?? Promise.race([first, ping(ip)]);
    },

    async readInstances(ip, { isPatient, omitsChecks } = {}) {
      // Only a new connection shows quickly that the node is down.
      const options = isPatient ? { agent: false, timeoutMs: patientReadTimeoutMs } : {};

      // In this order, no instance is seen without the checks that it was registered with.
      const services = await list<ServiceObject>(ip, "agent/services", options);
      const checks = omitsChecks ? [] : await list<CheckObject>(ip, "agent/checks", options);

      // One that has left during a long wait would seem to pass, for lack of checks.
      const latest = isPatient ? await list<ServiceObject>(ip, "agent/services", options) : services;
      const remaining = new Set(latest.map(({ ID }) => ID));
      return summarizeInstances(services, checks, ip).filter(({ id }) => remaining.has(id));
    },

    async readCatalog(ip, service) {
      return summarizeCatalog(await list<HealthObject>(ip, `health/service/${encodeURIComponent(service)}?stale`));
    },

    async checkLeader(ip, nodeName) {
      await list(ip, `health/node/${encodeURIComponent(nodeName)}?consistent&filter=${noChecksFilter}`);
    },

    async addCheck(ip, instanceId, { id, name, notes, isPassing, fields }) {
      const Status = isPassing ? "passing" : "critical";
      // The agent syncs a check that it already has only if something differs.
      const Notes = `Added by consul-controller at ${new Date().toISOString()}. ${notes}`;
      await put(ip, "check/register", { ID: id, ServiceID: instanceId, Name: name, Notes, Status, ...fields });
      // The agent writes the output of every other type of check.
      if ("TTL" in fields) await put(ip, `check/update/${encodeURIComponent(id)}`, { Status, Output: name });
    },

    expireHeartbeat: (ip, checkId) =>
      put(ip, `check/fail/${encodeURIComponent(checkId)}?note=The+container+has+exited`),
    removeCheck: (ip, checkId) => put(ip, `check/deregister/${encodeURIComponent(checkId)}`),
    deregister: (ip, instanceId) => put(ip, `service/deregister/${encodeURIComponent(instanceId)}`),

    watch(ip, watcher) {
      const stopped = new AbortController();
      // The first omits the checks, and the second the instances that have none.
      for (const endpoint of ["catalog/node-services", "health/node"]) {
        void follow(ip, endpoint, watcher, stopped.signal);
      }
      return () => stopped.abort();
    },
  };
}
