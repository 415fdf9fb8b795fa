import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { queryHiddenFolders } from "../../cli/health/applications/hidden-folders";
import { buildAppRules, listAppServices } from "../../lib/consul/acl/applications";
import { cacheMetricsPath, cachePort } from "../../lib/node-cache/config";
import type { PlainSettings } from "../../settings";
import { apps } from "../../settings/blocks/apps";
import { describeSpringGateway } from "../support/clients/containers";
import { eventually } from "../support/harness/health";
import { buildAppEnv, httpGet, Pod, resolvePodEnv } from "../support/local/app-pod";
import { useCluster } from "../support/local/cluster";
import { useCleanups } from "../support/runner/cleanup";
import { buildExampleOrSkip } from "../support/runner/tools";
import { requireMachines } from "../support/system/machines-available";
import { callCache, RunningCache, startCache } from "../support/system/node-cache";

describe("a Spring service on WebFlux", function () {
  this.timeout("30m"); // Consul and the service may have to be built first
  let pod: Pod | undefined;
  let build: string;
  afterEach(() => pod?.stop("SIGKILL"));
  const cluster = useCluster({ servers: 1 });
  const defer = useCleanups();
  const address = `${cluster.prefix}.101`;

  const putKey = (key: string, value: string) => cluster.api("server-1").put(`kv/config/${key}`, value);

  async function assertProperty(name: string, expected: string): Promise<void> {
    const { body } = await httpGet(address, `/actuator/env/${name}`);
    equal((JSON.parse(body) as { property?: { value: string } }).property?.value, expected);
  }

  before(async function () {
    build = await buildExampleOrSkip(this, "spring-gateway");
  });

  function launch(settings: Record<string, string>, token = cluster.managementToken): void {
    const { command, env } = describeSpringGateway(build, address);
    const placement = { node: cluster.node("agent-1").address, pod: address, token };
    pod = new Pod(command, {
      ...resolvePodEnv(placement, buildAppEnv("gateway", "heartbeat")),
      ...env,
      SPRING_CLOUD_CONSUL_CONFIG_ENABLED: "true",
      MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE: "health,env",
      MANAGEMENT_ENDPOINT_ENV_SHOWVALUES: "always",
      ...settings,
    });
  }

  const waitUntilStarted = () => eventually("it has not started", () => match(pod?.logs ?? "", /Started App/), 300);

  it("gets a change of the shared folder and of its own, and no watch times out", async () => {
    await putKey("application/shared", "old");
    await putKey("gateway/own", "old");
    launch({ SPRING_CONFIG_IMPORT: "consul:" });
    await waitUntilStarted();

    // The first round of watches may return at once, so one change is not enough.
    for (const value of ["new", "newer"]) {
      await putKey("application/shared", value);
      await cluster.waitFor("the shared key is outdated", () => assertProperty("shared", value), 90);
    }

    await putKey("gateway/own", "new");
    await cluster.waitFor("its own key is outdated", () => assertProperty("own", "new"), 90);
    doesNotMatch(pod?.logs ?? "", /ReadTimeoutException/);
  });

  describe("with the profile separator of JHipster", () => {
    const settings = {
      SPRING_CONFIG_IMPORT: "consul:",
      SPRING_PROFILES_ACTIVE: "live",
      SPRING_CLOUD_CONSUL_CONFIG_PROFILESEPARATOR: "-",
      SPRING_CLOUD_CONSUL_PORT: String(cachePort),
    };
    let cache: RunningCache | undefined;

    before(async function () {
      await requireMachines(this);
      const host = cluster.node("agent-1").address;
      cache = await startCache(host, { anyAgentIp: host, maxAgeSeconds: 3600, keyPrefixes: ["config/"] });

      await cluster.api("server-1").delete("kv/config/?recurse");
      await putKey("gateway/region", "default");
      await putKey("gateway-live/region", "live");
      await putKey("application/tier", "default");
      await putKey("application-live/tier", "live");
    });
    after(() => cache?.stop());

    /** Starts the service with the token of an entry of consul:apps. @returns the folders that `status` names */
    async function launchAs(entry: object): Promise<string[]> {
      const parsed = apps.parse([{ name: "gateway", ...entry }]);
      const rules = parsed.flatMap((app) => buildAppRules({ ...app, services: listAppServices(app) }));
      const api = cluster.api("server-1");
      const { ID } = await api.put<{ ID: string }>("acl/policy", {
        Name: crypto.randomUUID(),
        Rules: rules.join("\n"),
      });
      launch(settings, (await api.put<{ SecretID: string }>("acl/token", { Policies: [{ ID }] })).SecretID);

      const stack = { settings: { apps: parsed } as unknown as PlainSettings };
      const lines = await queryHiddenFolders([stack], cluster.createDirectClient());
      return lines.map((line) => /add "(.+?)" to its kv\.read/.exec(line)?.[1] ?? line);
    }

    it("does not start with the preset alone, and starts with the folders that status names", async () => {
      const read = await launchAs({ preset: "spring" });
      await eventually(
        "it has neither started nor exited",
        () => ok(pod && (pod.starts > 1 || pod.logs.includes("Started App"))),
        300,
      );
      await pod?.stop("SIGKILL");

      doesNotMatch(pod?.logs ?? "", /Started App/);
      match(cache?.readLog() ?? "", /a read of "config\/(application|gateway)-live\/"/);
      deepEqual(read, ["config/application-live/", "config/gateway-live/"]);

      deepEqual(await launchAs({ preset: "spring", kv: { read } }), []);
      await waitUntilStarted();
      for (const name of ["region", "tier"]) {
        await cluster.waitFor(`${name} is wrong`, () => assertProperty(name, "live"));
      }
    });

    it("starts without the shared folders if it may not read them", async () => {
      deepEqual(
        await launchAs({ services: ["gateway"], kv: { read: ["config/gateway/", "config/gateway-live/"] } }),
        [],
      );

      await waitUntilStarted();
      await cluster.waitFor("the region is wrong", () => assertProperty("region", "live"));
    });
  });

  it("starts with a stored folder while the servers hang, and then gets the write that the folder lacked", async function () {
    await requireMachines(this);
    const host = cluster.node("agent-1").address;
    const cache = await startCache(host, { anyAgentIp: host, maxAgeSeconds: 3600, keyPrefixes: ["config/"] });
    defer(() => cache.stop());

    await putKey("gateway,prod/database", "old");
    const headers = { "X-Consul-Token": cluster.managementToken };
    await callCache(host, "/v1/kv/config/gateway,prod/?recurse", { headers });
    // config/application,prod/ has no keys, so it gets the index of this write.
    await putKey("gateway,prod/database", "new");

    cluster.pause("server-1");
    try {
      const port = String(cachePort);
      launch({
        SPRING_CONFIG_IMPORT: "optional:consul:",
        SPRING_PROFILES_ACTIVE: "prod",
        SPRING_CLOUD_CONSUL_PORT: port,
      });
      const readMetrics = async () => String((await callCache(host, cacheMetricsPath)).body);
      await eventually("no old answer", async () => match(await readMetrics(), /source="stale"\} [1-9]/), 300);
    } finally {
      cluster.resume("server-1");
    }

    await waitUntilStarted();
    await cluster.waitFor("the folder is missing or outdated", () => assertProperty("database", "new"), 90);
  });
});
