import * as pulumi from "@pulumi/pulumi";
import { deepEqual, doesNotMatch, equal, match, ok, throws } from "assert/strict";
import { createHash } from "crypto";
import { toPolicyResource } from "../../cli/commands/preview/preview";
import type { Stack } from "../../cli/deployment/stack";
import { FakeCloud } from "../../cli/offline/fake-cloud";
import { runFixture } from "../../cli/offline/fixtures";
import { ProgramRun, runProgram } from "../../cli/offline/run-program";
import { createPlaceholder } from "../../cli/project/placeholder";
import { listKnownSecrets } from "../../cli/redaction/known-secrets";
import { redactLines } from "../../lib/util/redact";
import { decompressUserData } from "../../lib/instance/boothook";
import { recommendedVersion } from "../../lib/consul/versions/releases";
import { buildPluginSchema } from "../../plugin/schema";
import { findViolations, readStackSettings } from "../../policy/rules";
import { parseSettings } from "../../settings";
import { ConsulCluster } from "../../stacks/component";
import { readClusterArgs } from "../support/program/cluster-args";
import { getSettingsErrors } from "../support/program/settings-errors";
import { createMockProviders } from "../support/system/prod-servers";

const hash = (text: string): string => createHash("sha256").update(text).digest("hex");
const [token, secret, checkId] = [hash("token"), hash("secret"), hash("check")];
const password = hash("password").slice(0, 10);
const anySecret = new RegExp([token, secret, checkId, password].map((text) => text.slice(0, 10)).join("|"));
const alerts = {
  webhookUrl: `https://oapi.dingtalk.com/robot/send?access_token=${token}`,
  signingSecret: `SEC${secret}`,
  heartbeatUrl: `https://heartbeat.example/${checkId}`,
  proxyUrl: `http://consul:${password}%40@proxy.example:3128`,
};

function readUserData({ resources }: Pick<ProgramRun, "resources">): string {
  const instance = resources.find(({ type }) => type.endsWith(":Instance"));
  return decompressUserData(Buffer.from(String(instance?.inputs.userData), "base64").toString());
}

describe("consul:alerts", () => {
  const { environment, servers } = readClusterArgs("prod");

  let sharedRun: ReturnType<typeof runFixture> | undefined;
  const runWithAlerts = () =>
    (sharedRun ??= runFixture("prod-servers", (config) => (config["consul:alerts"] = JSON.stringify(alerts))));

  it("passes the policy pack, and keeps its secrets in a file that only root can read", async () => {
    const run = await runWithAlerts();
    const settings = readStackSettings((key) => run.config[`consul:${key}`]);

    deepEqual(findViolations(run.resources.map(toPolicyResource), settings), []);
    match(readUserData(run), /alerts\.json 0600 root .*\n.*"format":"dingtalk"/);
    doesNotMatch(JSON.stringify([run.resources.map(({ inputs }) => inputs), run.outputs]), anySecret);
  });

  it("opens the HTTPS API to the other servers, which probe it", async () => {
    const listSources = ({ resources }: Pick<ProgramRun, "resources">): unknown[] => {
      const sources = resources
        .filter(({ inputs }) => inputs.portRange === "8501/8501")
        .map(({ inputs }) => inputs.cidrIp);
      return sources.filter((cidr) => String(cidr).endsWith("/32"));
    };

    equal(listSources(await runWithAlerts()).length, 3);
    deepEqual(listSources(await runFixture("prod-servers", (config) => delete config["consul:alerts"])), []);
  });

  it("accepts outputs in the component, and detects the format once they resolve", async () => {
    const cloud = new FakeCloud({ names: ["consul-1", "consul-2", "consul-3"], version: recommendedVersion });
    const providers = { ...createMockProviders(), cloud };
    const run = await runProgram("prod", { "alicloud:region": "cn-hangzhou" }, providers, () => {
      const outputs = {
        webhookUrl: pulumi.secret(alerts.webhookUrl),
        signingSecret: pulumi.secret(secret),
        proxyUrl: pulumi.secret(alerts.proxyUrl),
      };
      new ConsulCluster(
        "consul",
        { environment, version: recommendedVersion, servers, alerts: outputs },
        {},
        { cloud },
      );
      return {};
    });

    ok(readUserData(run).includes(`${token}","format":"dingtalk","signingSecret":"${secret}"`));
  });

  it("is an input of the plugin", () => {
    match(buildPluginSchema("1.0.0"), /"webhookUrl":/);
  });

  it("is valid in an offline preview, which cannot decrypt it", () => {
    const entries = Object.keys(alerts).map((key, i) => [key, createPlaceholder(`consul:alerts.${key}`, i)] as const);
    equal(
      getSettingsErrors({ environment, version: recommendedVersion, servers, alerts: Object.fromEntries(entries) }),
      "",
    );
  });

  const mistakes: readonly [unknown, RegExp][] = [
    [alerts.heartbeatUrl, /must be a block/],
    [{ url: alerts.heartbeatUrl }, /webhookUrl: .*required/],
    [{ webhookUrl: `${alerts.webhookUrl}\r\n` }, /without spaces, line breaks/],
    [{ webhookUrl: `https://[${token}` }, /must be an HTTP or HTTPS URL/],
    [{ webhookUrl: alerts.webhookUrl.replace("https", "http") }, /must start with https/],
    [{ ...alerts, format: "wecom" }, /is only for DingTalk and Feishu/],
    [{ ...alerts, heartbeatUrl: alerts.webhookUrl }, /not to a chat bot/],
    [{ ...alerts, proxyUrl: `http://consul:${password}@1@proxy.example` }, /must be percent-encoded/],
    [{ ...alerts, proxyUrl: `consul:${password}@proxy.example:3128` }, /proxyUrl: .*must be an HTTP or HTTPS URL/],
  ];
  for (const [block, expected] of mistakes) {
    it(`reports "${expected.source}" without showing a secret`, () => {
      throws(
        () => parseSettings({ environment, version: recommendedVersion, servers, alerts: block }),
        ({ message }: Error) => expected.test(message) && !anySecret.test(message),
      );
    });
  }

  it("is rejected in a stack without ECS servers", () => {
    match(getSettingsErrors({ ...readClusterArgs("prod-agents"), alerts }), /must be set in the servers stack/);
    match(getSettingsErrors({ ...readClusterArgs("dev"), alerts }), /requires servers on ECS/);
  });

  it("is redacted in logs and debug bundles, also if only its token appears", () => {
    const outputs = { gossipKeys: [], agentToken: "", managementToken: "" };
    const stack = { settings: parseSettings({ environment, version: recommendedVersion, servers, alerts }), outputs };
    const lines = [...Object.values(alerts), `invalid: ${token}`, `GET /${checkId}`, `password ${password}@`];

    doesNotMatch(redactLines(lines, listKnownSecrets(stack as unknown as Stack)).join(), anySecret);
  });
});
