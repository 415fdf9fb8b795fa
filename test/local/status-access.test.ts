import { deepEqual, equal, match, ok } from "assert/strict";
import { createSign, generateKeyPairSync } from "crypto";
import fc from "fast-check";
import { createStatusCommand } from "../../cli/commands/status/command";
import { anonymousAccessor } from "../../lib/consul/acl/objects";
import type { AccessAudit, TokenAccess } from "../../lib/tokens/audit";
import { mapConcurrently } from "../../lib/util/collections";
import { runCommand } from "../support/cli/run-command";
import { Token, useSnapshotCluster } from "../support/local/snapshot-cluster";

const prefix = "config/payment/";
const ruleNames = [
  "",
  "config/",
  "config/pay",
  prefix,
  `${prefix}db`,
  `${prefix}secret/`,
  `${prefix}secret/card`,
  "config/orders/",
];

/** A key for each combination of rules that can match under the prefix. */
const keys = ["other", "db", "db2", "secret/", "secret/other", "secret/card", "secret/card2"]
  .map((name) => prefix + name)
  .concat(prefix);

const rule = fc
  .tuple(
    fc.constantFrom("key", "key_prefix"),
    fc.constantFrom(...ruleNames),
    fc.constantFrom("read", "list", "write", "deny"),
  )
  .map(([resource, name, policy]) => ({ resource, name, policy }));

function formatRules(rules: readonly { resource: string; name: string; policy: string }[], asJson: boolean): string {
  if (!asJson) {
    return rules.map(({ resource, name, policy }) => `${resource} "${name}" { policy = "${policy}" }`).join("\n");
  }

  const byResource = [...Map.groupBy(rules, ({ resource }) => resource)];
  const toBlock = (some: typeof rules) => Object.fromEntries(some.map(({ name, policy }) => [name, { policy }]));
  return JSON.stringify(Object.fromEntries(byResource.map(([resource, some]) => [resource, toBlock(some)])));
}

describe("status --access", function () {
  this.timeout("10m");
  const consul = useSnapshotCluster({ servers: 1 });
  const { cluster } = consul;
  const tokens: Token[] = [];

  async function runStatus(...args: string[]): Promise<{ code: number; output: string }> {
    let output = "";
    const write = (text: string) => void (output += text);
    const code = await runCommand(
      createStatusCommand(),
      ["local", ...cluster.cliOptions, "--access", ...args],
      write,
      write,
    );

    for (const secret of [cluster.managementToken, ...tokens.map(({ SecretID }) => SecretID)]) {
      ok(!output.includes(secret));
    }
    return { code, output };
  }

  async function audit(key: string): Promise<Map<string, TokenAccess>> {
    const { code, output } = await runStatus(key, "--json");
    equal(code, 0, output);
    return new Map((JSON.parse(output) as AccessAudit).tokens.map((token) => [token.accessorId, token]));
  }

  async function isAllowed({ SecretID }: Token, method: string, path: string, body?: string): Promise<boolean> {
    const response = await fetch(`${cluster.api("server-1").address}/v1/${path}`, {
      method,
      body: body ?? null,
      headers: { "X-Consul-Token": SecretID },
    });
    ok([200, 403].includes(response.status), await response.text());
    return response.ok;
  }

  before(async () => {
    for (const key of keys) await consul.put(`kv/${key}`, "value");

    const ruleSets = await fc.sample(fc.array(rule, { minLength: 1, maxLength: 4 }), { seed: 1, numRuns: 40 });
    const policies = [
      ...ruleSets.map((rules, i) => formatRules(rules, i % 4 === 0)),
      'acl = "write"',
      'acl = "read"',
      'acl = "deny"',
    ];
    for (const [i, Rules] of policies.entries()) await consul.put("acl/policy", { Name: `policy-${i}`, Rules });

    const pick = (kind: string, count: number) =>
      fc
        .uniqueArray(fc.nat(count - 1), { maxLength: 3 })
        .map((picked) => picked.map((i) => ({ Name: `${kind}-${i}` })));
    const grants = {
      Policies: pick("policy", policies.length),
      ServiceIdentities: fc.subarray([{ ServiceName: "payment" }]),
    };
    for (const [i, role] of (await fc.sample(fc.record(grants), { seed: 2, numRuns: 10 })).entries()) {
      await consul.put("acl/role", { Name: `role-${i}`, ...role });
    }

    const fields = await fc.sample(fc.record({ ...grants, Roles: pick("role", 10) }), { seed: 3, numRuns: 200 });
    tokens.push(...(await mapConcurrently(fields, 8, (some) => consul.createToken("seeded", some))));
  });

  it("agrees with real reads and writes for 200 tokens", async () => {
    const [ofPrefix, ofKey] = [await audit(prefix), await audit(`${prefix}db`)];
    const summarize = (allowed: boolean[]) =>
      allowed.every(Boolean) ? "yes" : allowed.some(Boolean) ? "partly" : "no";

    const outcomes = await mapConcurrently(tokens, 8, async (token) => {
      const reads = await Promise.all(keys.map((key) => isAllowed(token, "GET", `kv/${key}`)));
      const writes = await Promise.all(keys.map((key) => isAllowed(token, "PUT", `kv/${key}`, "value")));
      const real = {
        read: summarize(reads),
        write: summarize(writes),
        createsTokens: await isAllowed(token, "PUT", "acl/token", "{}"),
      };

      const { read, write, createsTokens, paths = [] } = ofPrefix.get(token.AccessorID) ?? {};
      deepEqual({ read, write, createsTokens }, real);

      const longestFirst = paths.toSorted(
        (a, b) => b.path.length - a.path.length || Number(a.isPrefix) - Number(b.isPrefix),
      );
      const matches = keys.map((key) =>
        longestFirst.find(({ path, isPrefix }) => (isPrefix ? key.startsWith(path) : key === path)),
      );
      deepEqual(
        { reads: matches.map((path) => path?.read), writes: matches.map((path) => path?.write) },
        { reads, writes },
      );

      const single = ofKey.get(token.AccessorID);
      const i = keys.indexOf(`${prefix}db`);
      deepEqual({ read: single?.read === "yes", write: single?.write === "yes" }, { read: reads[i], write: writes[i] });
      return Object.entries(real).map((outcome) => outcome.join(" "));
    });

    equal(new Set(outcomes.flat()).size, 8, "the tokens do not have every outcome");
  });

  it("shows where a token's access differs, also beyond the 64 checks of one request", async () => {
    const denials = Array.from({ length: 70 }, (_, i) => `key "${prefix}${i}" { policy = "deny" }`);
    const Rules = [
      `key_prefix "config/" { policy = "read" }`,
      ...denials,
      `key_prefix "${prefix}z/" { policy = "write" }`,
    ].join("\n");
    await consul.put("acl/policy", { Name: "many", Rules });
    const token = await consul.createToken("Alice\n\u001b[2J", { Policies: [{ Name: "many" }], ExpirationTTL: "12h" });

    const { output } = await runStatus(prefix);

    match(
      output,
      new RegExp(
        `^${token.AccessorID} +partly +partly +no +\\d+ \\w+ +in 1[12] h +Alice\\\\u000a\\\\u001b\\[2J\\n  ${prefix}\\*: read$`,
        "m",
      ),
    );
    match(output, /^ {2}config\/payment\/69: none\n {2}config\/payment\/z\/\*: read and write$/m);
  });

  it("evaluates a token from a login, and names a login that has none", async () => {
    const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    const Config = { JWTValidationPubKeys: [publicKey.export({ type: "spki", format: "pem" })] };
    await consul.put("acl/auth-method", { Name: "ci", Type: "jwt", Config });
    await consul.put("acl/policy", { Name: "deploy", Rules: 'key_prefix "config/" { policy = "write" }' });
    await consul.put("acl/role", { Name: "deploy", Policies: [{ Name: "deploy" }] });
    await consul.put("acl/binding-rule", { AuthMethod: "ci", BindType: "role", BindName: "deploy" });
    const unused = /^Not checked, because no token of these logins exists now: role deploy through ci$/m;
    match((await runStatus(prefix)).output, unused);

    const claims = [{ alg: "RS256" }, { nbf: 1, exp: Math.floor(Date.now() / 1000) + 3600 }];
    const signed = claims.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    const BearerToken = `${signed}.${createSign("sha256").update(signed).sign(privateKey, "base64url")}`;
    tokens.push(await consul.call<Token>("POST", "acl/login", { AuthMethod: "ci", BearerToken }));

    const { output } = await runStatus(prefix);
    match(output, /^\S+ +yes +yes +no .* never +login through ci: role deploy$/m);
    ok(!unused.test(output));
  });

  it("is not needed to notice that requests without a token can write every key", async () => {
    async function attach(Name: string, prefix: string): Promise<string> {
      await consul.put("acl/policy", { Name, Rules: `key_prefix "${prefix}" { policy = "write" }` });
      await consul.put(`acl/token/${anonymousAccessor}`, { Policies: [{ Name: "discovery" }, { Name }] });

      let output = "";
      const write = (text: string) => void (output += text);
      await runCommand(createStatusCommand(), ["local", ...cluster.cliOptions, "--json"], write, write);
      return output;
    }

    try {
      match(await attach("some-keys", "public/"), /"the anonymous token has the policy some-keys\. Check/);
      match(await attach("all-keys", ""), /"anyone without a token can write every key, because .* policy all-keys\./);
    } finally {
      await consul.put(`acl/token/${anonymousAccessor}`, { Policies: [{ Name: "discovery" }] });
    }
  });

  const mistakes = {
    "config/paymnet/": { code: 1, message: /Error: no key is or starts with "config\/paymnet\/"/ },
    "config/payment": { code: 1, message: /Error: there is no key "config\/payment", .* End a prefix with a slash/ },
    "/config/payment/": { code: 2, message: /Omit the leading/ },
  };
  for (const [key, { code, message }] of Object.entries(mistakes)) {
    it(`fails for ${key}`, async () => {
      const result = await runStatus(key);

      match(result.output, message);
      equal(result.code, code);
    });
  }
});
