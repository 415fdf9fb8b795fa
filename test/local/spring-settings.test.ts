import { deepEqual, equal, ok, rejects } from "assert/strict";
import { unzipSync } from "fflate";
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from "fs";
import { connect, Socket } from "net";
import { join } from "path";
import { setTimeout as sleep } from "timers/promises";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import { SpringDiscovery } from "../../lib/apps/spring-environment";
import { buildAppEnv, httpGet, Pod, resolvePodEnv, runHook } from "../support/local/app-pod";
import { useCluster } from "../support/local/cluster";
import { buildSpringCommand } from "../support/local/spring";
import { buildExampleOrSkip } from "../support/runner/tools";
import { classifiedProperties, relevantProperty } from "../support/fixtures/spring-properties";
import { readProjectFile } from "../support/project/project-files";
import { itWeekly } from "../support/runner/scope";

// Real Spring with settings of its own. test/local/pod-hook.test.ts tests the hooks without a JVM.

type Env = Record<string, string>;

const token = "0de50000-0000-4000-8000-0000000000d5";
const discovery = "spring.cloud.consul.discovery";

const examples = {
  "2.2": "spring-stock-2.2",
  "3.1": "spring-stock-3.1",
  "3.1.4": "spring-stock-3.1.4",
  "4.3": "spring-stock-4.3",
  "5.0": "spring-stock-5.0",
  "5.1": "spring-stock",
} as const;

interface Metadata {
  readonly properties: readonly { readonly name: string; readonly deprecation?: { readonly level?: string } }[];
}

/** Lists the properties that the libraries in an executable jar read. */
function listProperties(jar: string): string[] {
  const libraries = unzipSync(readFileSync(jar), { filter: ({ name }) => /\/spring-(boot|cloud).*\.jar$/.test(name) });
  const files = Object.values(libraries).flatMap((library) =>
    Object.values(unzipSync(library, { filter: ({ name }) => name === "META-INF/spring-configuration-metadata.json" })),
  );

  return files
    .flatMap((file) => (JSON.parse(Buffer.from(file).toString()) as Metadata).properties)
    .filter(({ deprecation }) => deprecation?.level !== "error")
    .map(({ name }) => name);
}

describe("Spring's property metadata", function () {
  this.timeout(1_800_000); // the examples may have to be built first

  const propertiesByVersion = new Map<string, string[]>();

  before(async function () {
    for (const [version, example] of Object.entries(examples)) {
      propertiesByVersion.set(version, listProperties(await buildExampleOrSkip(this, example)));
    }
  });

  for (const version of Object.keys(examples)) {
    it(`has no property that is not classified: ${version}`, () => {
      const properties = propertiesByVersion.get(version) ?? [];
      const unknown = properties.filter((name) => relevantProperty.test(name) && !classifiedProperties.includes(name));

      ok(properties.includes(`${discovery}.instance-id`));
      deepEqual(unknown, []);
    });
  }

  it("has every property that is classified", () => {
    const properties = [...propertiesByVersion.values()].flat();

    deepEqual(
      classifiedProperties.filter((name) => !properties.includes(name)),
      [],
    );
  });
});

describe("a Spring service with settings of its own", function () {
  this.timeout(1_800_000);
  const cluster = useCluster({ servers: 1 });
  const { prefix, tempDir: dir } = cluster;
  let pod: Pod | undefined;
  let address: string;
  let lastOctet = 100;

  before(async () => {
    const rules = buildAppRules({ services: ["orders"], kv: { read: [], write: [] }, preset: "spring" });
    const grant = { name: "orders", rules, secrets: [token] };
    await cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "test" }, [grant]));
    await cluster.api("server-1").put("kv/config/orders/data", "greeting: hello\n");
  });
  afterEach(async function () {
    if (this.currentTest?.isFailed()) console.log(`application log: ${pod?.logs.slice(-3000) ?? ""}`);
    await pod?.stop("SIGKILL");
    await cluster.api("server-1").delete("kv/config/application/data");
  });

  /** Starts the example with these lines in its application.properties. @returns its environment, once it responds */
  async function start(
    context: Mocha.Context,
    version: keyof typeof examples,
    mode: SpringDiscovery,
    properties: readonly string[],
  ): Promise<Env> {
    address = `${prefix}.${++lastOctet}`;
    const file = join(dir, `${lastOctet}.properties`);
    // A real pod has only its own address.
    writeFileSync(file, [`server.address=${address}`, `${discovery}.ip-address=${address}`, ...properties].join("\n"));

    const placement = { node: cluster.node("agent-1").address, pod: address, token };
    const env = { ...resolvePodEnv(placement, buildAppEnv("orders", mode)), SPRING_CONFIG_ADDITIONALLOCATION: file };
    const started = new Pod(await buildSpringCommand(context, examples[version]), env, () => 3_600_000);
    pod = started;

    const hasFinished = () =>
      Promise.resolve(void ok(!started.running || started.logs.includes("Started Application")));
    await cluster.waitFor("the application does not start", hasFinished, 300);
    return env;
  }

  const waitForStartup = (env: Env) => cluster.waitFor("the startup probe fails", () => runHook("startupProbe", env));

  const waitForRejection = (env: Env, text: string) =>
    cluster.waitFor("the probe does not name the property", () =>
      rejects(runHook("startupProbe", env), ({ stderr }: { stderr: string }) => stderr.includes(text)),
    );

  async function isDiscoverable(): Promise<boolean> {
    const query = `health/service/orders?passing&filter=Service.Address=="${address}"`;
    return (await cluster.api("server-1").get<unknown[]>(query)).length > 0;
  }

  /** Tomcat's thread waits for the rest of the form. */
  function occupyThread(): Socket {
    const socket = connect(8080, address).on("error", () => undefined);
    socket.write(
      "PUT / HTTP/1.1\r\nHost: orders\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 9\r\n\r\n",
    );
    return socket;
  }

  const configImport = ["spring.application.name=orders", "spring.cloud.consul.config.format=yaml"];

  it("leaves discovery while every request thread is stuck, and after a crash", async function () {
    const threads = ["server.tomcat.threads.max=2", "server.tomcat.threads.min-spare=2"];
    const env = await start(this, "5.0", "heartbeat", [...threads, "server.tomcat.connection-timeout=10m"]);
    await waitForStartup(env);
    await cluster.api("server-1").put("agent/service/register", { ID: "replica", Name: "orders", Port: 8080 });

    const requests = [occupyThread(), occupyThread(), occupyThread()];
    try {
      await cluster.waitFor("the hung instance passes", async () => {
        await runHook("livenessProbe", env);
        equal(await isDiscoverable(), false);
      });
      await runHook("livenessProbe", env);
    } finally {
      for (const request of requests) request.destroy();
    }
    await runHook("livenessProbe", env);
    ok(await isDiscoverable());

    await pod?.stop("SIGKILL");
    await rejects(runHook("startupProbe", env), /nothing listens on port 8080/);
    equal(await isDiscoverable(), false);
  });

  it("has a heartbeat with register-health-check off, and starts with a health group that names consul", async function () {
    const env = await start(this, "4.3", "heartbeat", [
      `${discovery}.register-health-check=false`,
      "management.endpoint.health.group.ready.include=ping,consul",
    ]);
    ok(pod?.running);
    await waitForStartup(env);

    const filter = `ServiceID=="orders-${address.replaceAll(".", "-")}-8080"`;
    const checks = await cluster.api("agent-1").get<Record<string, { Type: string }>>(`agent/checks?filter=${filter}`);
    deepEqual(
      Object.values(checks).map(({ Type }) => Type),
      ["ttl"],
    );
    equal((await httpGet(address, "/actuator/health/ready")).status, 200);
  });

  it("reads its configuration with spring.config.import on 3.1.2", async function () {
    await start(this, "3.1", "http-check", [...configImport, "spring.config.import=consul:"]);

    equal((await httpGet(address, "/")).body, "hello");
  });

  describe("whose health is DOWN", () => {
    /** The mode that the comment in a stack file tells the users of that version to set. */
    function chooseMode(version: string): SpringDiscovery {
      const [, first = ""] = /Consul before (\S+) need http-check/.exec(readProjectFile("Pulumi.prod.yaml")) ?? [];
      return version.localeCompare(first, "en", { numeric: true }) < 0 ? "http-check" : "heartbeat";
    }

    /** @returns the folder without which its health is DOWN */
    async function startAndFail(context: Mocha.Context, version: keyof typeof examples, mode: SpringDiscovery) {
      const folder = join(dir, `${version}-${mode}`);
      mkdirSync(folder);
      const own = version === "3.1.4" ? [...configImport, "spring.config.import=consul:"] : [];
      await start(context, version, mode, [...own, `management.health.diskspace.path=${folder}`]);
      await waitUntilDiscoverable(true);

      rmdirSync(folder);
      equal((await httpGet(address, "/actuator/health")).status, 503);
      return folder;
    }

    const waitUntilDiscoverable = (expected: boolean) =>
      cluster.waitFor("discovery ignores the health", async () => equal(await isDiscoverable(), expected), 45);

    for (const [version, test] of [
      ["3.1.4", it],
      ["4.3", itWeekly],
      ["5.1", it],
    ] as const) {
      test(`leaves discovery and returns, with the mode that is recommended for ${version}`, async function () {
        const folder = await startAndFail(this, version, chooseMode(version));
        await waitUntilDiscoverable(false);

        mkdirSync(folder);
        await waitUntilDiscoverable(true);
      });
    }

    itWeekly("stays in discovery with heartbeat on 3.1.4, for longer than its TTL", async function () {
      await startAndFail(this, "3.1.4", "heartbeat");
      await sleep(25_000);

      ok(await isDiscoverable());
    });
  });

  it("passes its HTTP check with Actuator at / and health at another path", async function () {
    const env = await start(this, "3.1", "http-check", [
      ...configImport,
      "spring.config.import=consul:",
      "management.endpoints.web.base-path=/",
      "management.endpoints.web.path-mapping.health=status",
    ]);

    await waitForStartup(env);
    ok(await isDiscoverable());
  });

  it("is told to remove an instance-id in KV that every pod would share, and still starts", async function () {
    await cluster.api("server-1").put("kv/config/application/data", `${discovery}.instance-id: orders\n`);

    const env = await start(this, "5.0", "heartbeat", []);

    await waitForRejection(env, `${discovery}.instance-id`);
    await waitForStartup(env);
  });

  itWeekly("is accepted with a random instance-id in KV", async function () {
    const instanceId = "${spring.application.name}:${random.value}";
    await cluster.api("server-1").put("kv/config/application/data", `${discovery}.instance-id: ${instanceId}\n`);

    await waitForStartup(await start(this, "4.3", "heartbeat", []));
  });

  const rejections = [
    { version: "3.1", own: [...configImport, `spring.config.import=consul:${prefix}.99:8500`], name: "config.import" },
    { version: "2.2", own: [`${discovery}.register-health-check=false`], name: "discovery.register-health-check" },
    { version: "2.2", own: [`${discovery}.prefer-agent-address=true`], name: "discovery.prefer-agent-address" },
    { version: "2.2", own: ["spring.mvc.servlet.path=/api"], name: "spring.mvc.servlet.path" },
    {
      version: "2.2",
      own: ["server.servlet.context-path=/shop", "management.server.port=8080"],
      name: "remove management.server.port",
    },
  ] as const;

  for (const { version, own, name } of rejections) {
    it(`is told what to change: ${name}`, async function () {
      await waitForRejection(await start(this, version, "http-check", own), name);
    });
  }
});
