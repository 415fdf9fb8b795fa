import { deepEqual } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { runFixture } from "../../cli/offline/fixtures";
import { programDir } from "../../cli/project/paths";
import { findStoppingInputs } from "../../components/ecs/instance-diff";
import { getUpdateEffect, UpdateEffect } from "../../lib/instance/diff";
import { Tags } from "../../lib/instance/tags";
import { reloadableKeys } from "../../lib/consul/config/reload";
import { extractCodeSpans, extractSection, parseTableRows } from "../support/docs/documents";
import { disableFeatures } from "../support/program/edit";

type Config = Record<string, string>;
type Edit = (config: Config) => void;

/** Merges values into a block such as consul:servers. */
const mergeInto =
  (key: string, getValues: (block: Record<string, unknown>) => object): Edit =>
  (config) => {
    const block = JSON.parse(config[`consul:${key}`] ?? "{}") as Record<string, unknown>;
    config[`consul:${key}`] = JSON.stringify({ ...block, ...getValues(block) });
  };

const setServers = (values: object) => mergeInto("servers", () => values);

const set =
  (key: string, text: string): Edit =>
  (config) =>
    void (config[`consul:${key}`] = text);

/** One change to Pulumi.prod.yaml for each setting in the table in docs/operations/change-and-upgrade.md. */
const edits: Readonly<Record<string, Edit>> = {
  "servers.dataDisk.size": setServers({ dataDisk: { size: 200 } }),
  "servers.systemDisk.size": setServers({ systemDisk: { size: 50 } }),
  "servers.allowedCidrs": setServers({ allowedCidrs: { nodes: ["10.17.0.0/16"] } }),
  "servers.tags": setServers({ tags: { team: "other" } }),
  "servers.subscription": setServers({ subscription: { months: 12 } }),
  "servers.roleName": setServers({ roleName: "other" }),
  "servers.metadataTokens": setServers({ metadataTokens: "optional" }),
  agents: mergeInto("agents", () => ({ leaveOnStop: true })),
  apps: set("apps", '[{"name":"orders","namespace":"shop"}]'),
  monitoring: set("monitoring", '{"labels":{"release":"other"}}'),
  gate: set("gate", '{"waitMinutes":5}'),
  logLevel: set("logLevel", "debug"),
  downloadMirror: set("downloadMirror", "https://mirror.example.com/consul"),
  backups: set("backups", '{"everyHours":12}'),
  "tokens.agentGeneration": set("tokens", '{"agentGeneration":2}'),
  "tokens.managementGeneration": set("tokens", '{"managementGeneration":2}'),
  "gossip.generation": set("gossip", '{"generation":2}'),
  "certificates.caGeneration": set("certificates", '{"caGeneration":2,"caAlsoTrusted":[1]}'),
  version: set("version", "1.22.6"),
  raftMultiplier: set("raftMultiplier", "2"),
  telemetryRetention: set("telemetryRetention", "600s"),
  "servers.ui": mergeInto("servers", ({ ui, allowedCidrs }) => ({
    ui: ui !== true,
    allowedCidrs: { ...(allowedCidrs as object), api: ["10.9.0.0/24"] },
  })),
  "servers.grpc": setServers({ grpc: true }),
  migration: set("migration", '{"tls":"use"}'),
  "servers.imageId": setServers({ imageId: "another.vhd" }),
  "servers.instanceType": setServers({ instanceType: "ecs.g8i.large" }),
  "servers.keyName": setServers({ keyName: "other" }),
  "servers.extraConfig.limits.rpc_rate": setServers({ extraConfig: { limits: { rpc_rate: 500 } } }),
  "servers.extraConfig.gossip_lan": setServers({ extraConfig: { gossip_lan: { gossip_interval: "300ms" } } }),
  "servers.nodes[].address": mergeInto("servers", ({ nodes }) => ({
    nodes: (nodes as object[]).map((node, i) => (i === 0 ? { ...node, address: "10.16.190.27" } : node)),
  })),
};

/** Each effect with its label in docs/operations/change-and-upgrade.md, from least to most disruptive. */
const effects: readonly (readonly [label: string, effect: UpdateEffect])[] = [
  ["nothing", "none"],
  ["Consul reloads", "reload"],
  ["Consul restarts", "restart"],
  ["instance stops", "stop"],
];

async function listInstances(edit?: Edit) {
  const { resources } = await runFixture("prod", (config) => {
    disableFeatures(config);
    edit?.(config);
  });
  return resources.filter(({ type }) => type === "alicloud:ecs/instance:Instance");
}

describe("docs/operations/change-and-upgrade.md and docs/reference/settings.md", () => {
  it("list every Consul configuration key that is reloaded without a restart", () => {
    const text = extractSection(
      readFileSync(join(programDir, "docs/reference/settings.md"), "utf8"),
      "## Extra Consul configuration",
    );
    const list = /Consul reloads for (.*?)\. /s.exec(text)?.[1] ?? "";

    deepEqual(extractCodeSpans(list).sort(), [...reloadableKeys].sort());
  });

  it("document how a change to each setting affects an ECS server", async function () {
    this.timeout(300_000);
    const page = readFileSync(join(programDir, "docs/operations/change-and-upgrade.md"), "utf8");
    const table = extractSection(page, "## Change a setting");
    const documented = parseTableRows(table).flatMap(([, keys, description = ""]) =>
      extractCodeSpans(keys).map((key) => [key, effects.find(([label]) => description.startsWith(label))?.[0]]),
    );

    const current = await listInstances();
    const actual: [string, string | undefined][] = [];
    for (const [key, edit] of Object.entries(edits)) {
      const desired = await listInstances(edit);
      const serverEffects = await Promise.all(
        current.map(async ({ inputs }, i) => {
          const next = desired[i]?.inputs ?? {};
          return getUpdateEffect(inputs.tags as Tags, next.tags as Tags, await findStoppingInputs(inputs, next));
        }),
      );

      // The table lists the most disruptive effect on any server.
      actual.push([key, effects.findLast(([, effect]) => serverEffects.includes(effect))?.[0]]);
    }

    deepEqual(Object.fromEntries(documented), Object.fromEntries(actual));
  });
});
