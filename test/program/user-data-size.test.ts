import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { createHash } from "crypto";
import { runFixture } from "../../cli/offline/fixtures";
import { stackConfig } from "../../cli/project/stack-file";
import { scriptFile } from "../../lib/consul/config/instance-layout";
import { decompressUserData, userDataLimit } from "../../lib/instance/boothook";
import { findReferencedPrograms } from "../../lib/instance/programs";
import { editConfigBlock } from "../support/program/edit";
import { itBeforeRelease } from "../support/runner/scope";
import { createMockProviders, renderProd } from "../support/system/prod-servers";

type Config = Record<string, string>;

const hash = (text: string): string => createHash("sha256").update(text).digest("hex");

const rotation = {
  "consul:certificates": JSON.stringify({ caGeneration: 2, caAlsoTrusted: [1] }),
  "consul:gossip": JSON.stringify({ alsoAccepted: [2] }),
};

/** The prod-servers stack, with this many characters of `extraConfig` that do not compress. */
function createConfig(length: number): Config {
  const config = stackConfig("prod-servers");
  const text = createHash("shake256", { outputLength: length }).digest("base64").slice(0, length);
  const entries = (text.match(/.{1,500}/g) ?? []).map((value, i) => [`key${i}`, value] as const);
  editConfigBlock(config, "servers", (block) => (block.extraConfig = { node_meta: Object.fromEntries(entries) }));
  return config;
}

/** Five servers with a bucket and alerts. */
function createLargestConfig(base = stackConfig("prod-servers")): Config {
  const alerts = {
    webhookUrl: `https://oapi.dingtalk.com/robot/send?access_token=${hash("token")}`,
    signingSecret: `SEC${hash("secret")}`,
    heartbeatUrl: `https://heartbeat.example/${hash("check")}`,
    manualUrl: "https://wiki.example.com/platform/consul",
  };
  const config = { ...base, "consul:alerts": JSON.stringify(alerts) };

  editConfigBlock(config, "servers", (block) => {
    const nodes = block.nodes as { address: string }[];
    const more = nodes.slice(0, 2).map((node) => ({ ...node, address: node.address.replace(/.$/, "5") }));
    block.nodes = [...nodes, ...more].map((node, i) => ({ ...node, name: `consul-server-${i + 1}` }));
  });
  return config;
}

/** Returns the size that an offline preview reports when it rejects this configuration. */
async function readRejectedSize(config: Config): Promise<number> {
  const message = /would reach (\d+) bytes during a CA rotation.* 32768 .*: shorten consul:servers\.extraConfig$/;
  let size = 0;
  await rejects(runFixture("prod-servers", undefined, undefined, config), (error: Error) => {
    size = Number(message.exec(error.message)?.[1]);
    return size > userDataLimit;
  });
  return size;
}

describe("the size of the servers' user data", () => {
  it("has room for 10 KB of extraConfig with five servers, a bucket and alerts, during a rotation", async () => {
    const config = { ...createLargestConfig(createConfig(10 * 1024)), ...rotation };
    const { servers } = await renderProd(config, createMockProviders());

    equal(servers.length, 5);
    for (const { userData, tags } of servers) {
      ok(userData.length <= userDataLimit, `${userData.length} bytes`);
      match(userData, /^[\n -~]*$/);
      ok(decompressUserData(userData).includes(scriptFile("host/server/disk.sh").content), "a script was rewritten");
      ok(Object.values(tags).every(({ length }) => length <= 128));
    }
  });

  it("leaves out only the program for alerts if the others fit", async () => {
    const { servers } = await renderProd(createLargestConfig(), createMockProviders());

    const paths = findReferencedPrograms(servers[0]?.userData ?? "").map(({ path }) => path);
    deepEqual(paths, ["/usr/local/lib/consul/alerts.py"]);
  });

  it("is checked for a rotation in an offline preview, before one starts", async () => {
    await readRejectedSize(createConfig(18_000));
  });

  it("leaves room for a rotation with the longest extraConfig that earlier releases could deploy", async () => {
    // Commit 502ee5d0 accepts less than this, even without backups.
    const config = createConfig(16_300);
    delete config["consul:backups"];

    const { resources } = await runFixture("prod-servers", undefined, undefined, config);
    equal(resources.filter(({ type }) => type.endsWith(":Instance")).length, 3);
  });

  itBeforeRelease("is close to the limit, and within it, when the largest accepted settings rotate", async () => {
    const tooLong = 18_000;
    const excess = (await readRejectedSize(createConfig(tooLong))) - userDataLimit;

    // Each character takes a little less than one byte.
    const longest = tooLong - Math.ceil(excess / 0.93) - 20;
    await readRejectedSize(createConfig(longest + 100));
    const { servers } = await renderProd({ ...createConfig(longest), ...rotation }, createMockProviders());

    for (const { userData } of servers) ok(userData.length > userDataLimit - 700, `${userData.length} bytes`);
  });
});
