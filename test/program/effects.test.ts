import { deepEqual } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { runFixture } from "../../cli/mocks/fixtures";
import { programDir } from "../../cli/project/paths";
import { findStoppingInputs, getUpdateEffect, Tags, UpdateEffect } from "../../components/ecs/instance-diff";
import { reloadableKeys } from "../../lib/consul/reload";
import { codes, rows, section } from "../support/documents";
import { plain } from "../support/program/edit";

type Config = Record<string, string>;
type Edit = (config: Config) => void;

/** Sets some keys of a block, such as consul:servers. */
const within =
  (key: string, more: (block: Record<string, unknown>) => object): Edit =>
  (config) => {
    const block = JSON.parse(config[`consul:${key}`] ?? "{}") as Record<string, unknown>;
    config[`consul:${key}`] = JSON.stringify({ ...block, ...more(block) });
  };
const servers = (more: object) => within("servers", () => more);
const set =
  (key: string, text: string): Edit =>
  (config) =>
    void (config[`consul:${key}`] = text);

/** For each setting of the table a change of Pulumi.prod.yaml. */
const edits: Readonly<Record<string, Edit>> = {
  "servers.dataDisk.size": servers({ dataDisk: { size: 200 } }),
  "servers.systemDisk.size": servers({ systemDisk: { size: 50 } }),
  "servers.allowedCidrs": servers({ allowedCidrs: { nodes: ["10.17.0.0/16"] } }),
  "servers.tags": servers({ tags: { team: "other" } }),
  "servers.roleName": servers({ roleName: "other" }),
  "servers.metadataTokens": servers({ metadataTokens: "optional" }),
  agents: within("agents", () => ({ leaveOnStop: true })),
  apps: set("apps", '[{"name":"orders","namespace":"shop"}]'),
  monitoring: set("monitoring", '{"labels":{"release":"other"}}'),
  gate: set("gate", '{"waitMinutes":5}'),
  logLevel: set("logLevel", "debug"),
  downloadMirror: set("downloadMirror", "https://mirror.example.com/consul"),
  backups: set("backups", '{"everyHours":12}'),
  "tokens.agentGeneration": set("tokens", '{"agentGeneration":2}'),
  "gossip.generation": set("gossip", '{"generation":2}'),
  "certificates.caGeneration": set("certificates", '{"caGeneration":2,"caAlsoTrusted":[1]}'),
  version: set("version", "1.22.6"),
  raftMultiplier: set("raftMultiplier", "2"),
  telemetryRetention: set("telemetryRetention", "600s"),
  "servers.ui": within("servers", ({ ui, allowedCidrs }) => ({
    ui: ui !== true,
    allowedCidrs: { ...(allowedCidrs as object), api: ["10.9.0.0/24"] },
  })),
  "servers.grpc": servers({ grpc: true }),
  migration: set("migration", '{"tls":"use"}'),
  "servers.imageId": servers({ imageId: "another.vhd" }),
  "servers.instanceType": servers({ instanceType: "ecs.g8i.large" }),
  "servers.keyName": servers({ keyName: "other" }),
  "servers.extraConfig.limits.rpc_rate": servers({ extraConfig: { limits: { rpc_rate: 500 } } }),
  "servers.extraConfig.gossip_lan": servers({ extraConfig: { gossip_lan: { gossip_interval: "300ms" } } }),
  "servers.nodes[].address": within("servers", ({ nodes }) => ({
    nodes: (nodes as object[]).map((node, i) => (i === 0 ? { ...node, address: "10.16.190.27" } : node)),
  })),
};

/** Effects as the document names them, the smallest first. */
const effects: readonly (readonly [name: string, effect: UpdateEffect])[] = [
  ["nothing", "none"],
  ["Consul reloads", "reload"],
  ["Consul restarts", "restart"],
  ["machine stops", "stop"],
];

describe("docs/change.md and docs/settings.md", () => {
  it("names every key of Consul's that takes no restart", () => {
    const part = section(readFileSync(join(programDir, "docs/settings.md"), "utf8"), "## Consul's own configuration");
    const list = /Consul reloads for (.*?)\. /s.exec(part)?.[1] ?? "";
    deepEqual(codes(list).sort(), [...reloadableKeys].sort());
  });

  it("says what a changed setting does to a server on ECS", async function () {
    this.timeout(300_000);
    const [table = ""] = readFileSync(join(programDir, "docs/change.md"), "utf8").split("\n## ");
    const said = rows(table).flatMap(([, keys, happens = ""]) =>
      codes(keys).map((key) => [key, effects.find(([effect]) => happens.startsWith(effect))?.[0]]),
    );
    const instances = async (edit?: Edit) => {
      const change: Edit = (config) => {
        plain(config);
        edit?.(config);
      };
      const { resources } = await runFixture("prod", change);
      return resources.filter(({ type }) => type === "alicloud:ecs/instance:Instance");
    };
    const now = await instances();
    const found: [string, string | undefined][] = [];
    for (const [key, edit] of Object.entries(edits)) {
      const wanted = await instances(edit);
      const changes = now.map(async ({ inputs }, i) => {
        const next = wanted[i]?.inputs ?? {};
        return getUpdateEffect(inputs.tags as Tags, next.tags as Tags, await findStoppingInputs(inputs, next));
      });
      // The greatest effect on any of the servers.
      const all = await Promise.all(changes);
      found.push([key, effects.findLast(([, effect]) => all.includes(effect))?.[0]]);
    }
    deepEqual(Object.fromEntries(said), Object.fromEntries(found));
  });
});
