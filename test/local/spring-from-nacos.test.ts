import { equal, ok } from "assert/strict";
import { stackConfig } from "../../cli/project/stack-file";
import { buildAppRules, buildGrantObjects } from "../../lib/consul/acl/applications";
import { readSettings } from "../../settings/loading/load";
import { extractCodeSpans, extractSection, parseTableRows } from "../support/docs/documents";
import { buildAppEnv, httpGet, Pod, resolvePodEnv } from "../support/local/app-pod";
import { useCluster } from "../support/local/cluster";
import { buildSpringCommand } from "../support/local/spring";
import { applyToJson } from "../support/program/setting-changes";
import { readProjectFile } from "../support/project/project-files";

const token = "0de50000-0000-4000-8000-0000000000d6";

const section = extractSection(readProjectFile("docs/operations/from-nacos.md"), "## A data ID becomes a key");
const [highest = "", second = "", third = "", lowest = ""] = parseTableRows(section).flatMap(([, key]) =>
  extractCodeSpans(key),
);

/** The example has a bootstrap.yml, with which the middle rows change places. */
const keysFromLowest = [lowest, second, third, highest];

describe("the keys of docs/operations/from-nacos.md, for a Spring service with the profile prod", function () {
  this.timeout("30m"); // Consul and the example may have to be built first
  let service: Pod | undefined;
  after(() => service?.stop("SIGKILL"));
  const cluster = useCluster({ servers: 1 });
  const pod = `${cluster.prefix}.101`;

  const publish = (key: string) => cluster.api("server-1").put(`kv/${key}`, `greeting: ${key}\n`);
  const readGreeting = async (): Promise<string> => (await httpGet(pod, "/")).body;

  before(async function () {
    const command = await buildSpringCommand(this, "spring-stock");

    const config = stackConfig("prod");
    applyToJson(config, { apps: [{ name: "orders", namespace: "shop", services: ["orders"], preset: "spring" }] });
    const { apps = [] } = readSettings(config);
    const grants = apps.map((app) => ({ name: app.name, rules: buildAppRules(app), secrets: [token] }));
    await cluster.applyAcl(buildGrantObjects({ project: "consul", stack: "test" }, grants));
    await publish("config/orders-prod/data");

    const node = cluster.node("agent-1").address;
    const env = resolvePodEnv({ node, pod, token }, buildAppEnv("orders", "heartbeat"));
    service = new Pod(command, { ...env, SPRING_PROFILES_ACTIVE: "prod", SERVER_ADDRESS: pod });

    const hasStarted = () => Promise.resolve(void ok(service?.logs.includes("Started Application")));
    await cluster.waitFor("the service has not started", hasStarted, 300);
  });

  it("do not include the name with Nacos's hyphen", async () => {
    equal(await readGreeting(), "");
  });

  it("override each other in the page's order, without a restart", async () => {
    for (const key of keysFromLowest) {
      await publish(key);
      await cluster.waitFor(`${key} does not apply`, async () => equal(await readGreeting(), key), 120);
    }
    equal(service?.starts, 1);
  });
});
