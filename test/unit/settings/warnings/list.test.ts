import { deepEqual, doesNotMatch, match } from "assert/strict";
import { stackConfig } from "../../../../cli/project/stack-file";
import { officialSources, recommendedVersion } from "../../../../lib/consul/versions/releases";
import { parseDeployedSettings, parseSettings, Settings } from "../../../../settings";
import { decodeSettings } from "../../../../settings/loading/load";
import { Path, replaceValueAt } from "../../../../settings/validation";
import { collectWarnings } from "../../../../settings/warnings/list";

describe("the Docker Hub warning for mainland China", () => {
  /** Returns the warnings for a stack with `apps` and with ECS servers that download Consul from a mirror. */
  function getWarnings(overrides: Partial<Settings>, hasExternalSettings = false): string[] {
    const settings = {
      version: recommendedVersion,
      imageRegistry: officialSources.imageRegistry,
      downloadMirror: "https://mirror.example.com",
      downloadSha256: "0".repeat(64),
      apps: [],
      gate: {},
      ...overrides,
      servers: { platform: "ecs", instanceType: "ecs.g7.large", nodes: [{}], allowedCidrs: { nodes: [], api: [] } },
    };
    return collectWarnings(settings as unknown as Settings, "cn-hangzhou", { stack: "acme/prod", hasExternalSettings });
  }

  it("is not shown for a Kubernetes cluster in which the stack runs no pod", () => {
    deepEqual(getWarnings({ cluster: {} as Settings["cluster"] }), []);
  });

  it("suggests --stack only for a stack file, and otherwise the flags that replace it", () => {
    const agents = { platform: "kubernetes", extraConfig: {}, reconnectTimeout: "1h" };
    const overrides = {
      downloadMirror: officialSources.downloadMirror,
      agents: { ...agents, cache: { enabled: true }, controller: { enabled: false } },
    } as Partial<Settings>;
    const listFlags = (warnings: string[]) => warnings.map((warning) => /mirror -- (.*?)`/.exec(warning)?.[1]);

    deepEqual(listFlags(getWarnings(overrides)), [
      "--stack acme/prod --to oss://BUCKET/consul",
      "--stack acme/prod --image REGISTRY",
    ]);
    deepEqual(listFlags(getWarnings(overrides, true)), [
      `--version ${recommendedVersion} --to oss://BUCKET/consul --region cn-hangzhou`,
      `--version ${recommendedVersion} --image REGISTRY --with-cache`,
    ]);
  });

  it("is not shown without a Kubernetes cluster, because no image is pulled", () => {
    deepEqual(getWarnings({}), []);
  });
});

describe("warnings for values that work but are risky", () => {
  /** Returns the key and value that each warning names, for a stack file with one changed setting. */
  function listWarnedSettings(stack: string, path: Path, value: unknown): string[] {
    const input = replaceValueAt(decodeSettings(stackConfig(stack), "consul"), path, value) as Record<string, unknown>;
    const warnings = collectWarnings(parseSettings(input, undefined, "cn-hangzhou"));

    const relevant = warnings.filter((warning) => /^consul:(servers|agents|gate)\./.test(warning));
    return relevant.map((warning) => warning.split(" ", 2).join(" "));
  }

  it("names each public range that is wider than /16", () => {
    const allowedCidrs = { nodes: ["10.0.0.0/8", "172.0.0.0/8"], api: ["47.96.0.0/15", "47.98.0.0/16"] };

    deepEqual(listWarnedSettings("prod", ["servers", "allowedCidrs"], allowedCidrs), [
      "consul:servers.allowedCidrs.nodes 172.0.0.0/8",
      "consul:servers.allowedCidrs.api 47.96.0.0/15",
    ]);
    deepEqual(listWarnedSettings("dev", ["servers", "ui", "ingress", "sourceRanges"], ["11.0.0.0/8"]), [
      "consul:servers.ui.ingress.sourceRanges 11.0.0.0/8",
    ]);
  });

  it("names a rule or a KV prefix that looks like a pattern, and suggests no wider one", () => {
    const listWarnings = (entry: object): string => {
      const input = { ...decodeSettings(stackConfig("prod"), "consul"), apps: [{ name: "certs", ...entry }] };
      const warnings = collectWarnings(parseSettings(input));
      return warnings.filter((warning) => warning.startsWith("consul:apps[certs]")).join("\n");
    };
    const withRule = (rule: string): string => listWarnings({ policy: `${rule} { policy = "read" }` });

    match(
      withRule('key_prefix "certs/*.example.com/"'),
      /^\S+policy key_prefix "certs\/\*\.example\.com\/" [^"]*literally[^"]*$/,
    );
    match(withRule('key "a/"'), /policy key "a\/" matches only that exact name[^"]*$/);
    match(withRule('key_prefix "/a/"'), /leading slash/);
    match(listWarnings({ kv: { write: ["certs/*.example.com/"] } }), /kv\.write "certs.* literally/);
    match(listWarnings({ kv: { read: ["config/{a,b}/"] } }), /kv\.read .* literally/);
    deepEqual(['query ""', 'key "a"', 'key_prefix ""'].map(withRule), ["", "", ""]);
  });

  it("leaves an invalid policy to the validation, because doctor lists the warnings of invalid settings too", () => {
    const input = { ...decodeSettings(stackConfig("prod"), "consul"), apps: [{ name: "certs", policy: 'key "a/" {' }] };

    doesNotMatch(collectWarnings(parseDeployedSettings(input)).join("\n"), /apps\[certs\]/);
  });

  it("names a cached prefix that looks like a pattern", () => {
    deepEqual(listWarnedSettings("prod", ["agents", "cache", "keyPrefixes"], ["certs/*.example.com/", "config/*"]), [
      'consul:agents.cache.keyPrefixes "certs/*.example.com/"',
    ]);
  });

  it("names overrides and misspelt keys in the extraConfig of servers and agents", () => {
    deepEqual(listWarnedSettings("prod", ["servers", "extraConfig"], { verify_incoming_rpc: false }), [
      "consul:servers.extraConfig.verify_incoming_rpc turns",
    ]);
    deepEqual(listWarnedSettings("prod", ["agents", "extraConfig"], { dns_confg: {} }), [
      "consul:agents.extraConfig.dns_confg is",
    ]);
  });

  it("names a reconnect timeout below a minute", () => {
    const path = ["agents", "reconnectTimeout"];

    deepEqual(listWarnedSettings("prod", path, "59s"), ["consul:agents.reconnectTimeout 59s"]);
    deepEqual(listWarnedSettings("prod", path, "1m"), []);
  });

  it("names a permission to delete, which would otherwise stay in the stack file", () => {
    deepEqual(listWarnedSettings("prod", ["gate"], { allowDeletion: ["namespace"] }), [
      "consul:gate.allowDeletion namespace",
    ]);
    deepEqual(listWarnedSettings("prod", ["gate"], { allowDeletion: [] }), []);
  });
});

describe("warnings for a prod stack", () => {
  const bare = { alerts: undefined, monitoring: undefined };

  function listMissing(stack: string, changes: object): string[] {
    const settings = {
      ...parseSettings(decodeSettings(stackConfig(stack), "consul"), undefined, "cn-hangzhou"),
      ...changes,
    };
    return collectWarnings(settings).flatMap((warning) => /^consul:(\w+) .* prod stack/.exec(warning)?.[1] ?? []);
  }

  it("name the kind of alerts that the servers' platform has", () => {
    deepEqual(listMissing("prod", bare), ["alerts"]);
    deepEqual(listMissing("dev", { ...bare, environment: "prod" }), ["monitoring"]);
  });

  it("accept a webhook or alert rules, but not a dashboard alone", () => {
    deepEqual(listMissing("prod", {}), []);
    deepEqual(listMissing("prod", { monitoring: undefined, alerts: { webhookUrl: "https://example.com" } }), []);
    deepEqual(listMissing("prod", { alerts: undefined, monitoring: { rules: false } }), ["alerts"]);
  });

  it("do not apply to another environment, or to a stack without servers", () => {
    deepEqual([listMissing("staging", bare), listMissing("prod-agents", bare)], [[], []]);
  });
});

describe("the warnings about consul:gate", () => {
  it("name each protection that is turned off", () => {
    const gate = { allowDeletion: ["namespace", "app-tokens"], skip: ["consul-server-1"], ignoreMissingTokens: true };
    const settings = parseSettings({ ...decodeSettings(stackConfig("dev"), "consul"), gate, backups: undefined });
    const warnings = collectWarnings(settings).filter((warning) => warning.startsWith("consul:gate."));

    match(
      warnings.join("\n"),
      /namespace .* deletes all of the stack's pods.*\n.*app-tokens .* revoke .*\n.*skip consul-server-1 .*\n.*enforce ACLs/,
    );
  });
});
