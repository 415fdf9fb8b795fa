import { deepEqual, equal, match, throws } from "assert/strict";
import { listDueItems } from "../../../cli/commands/due/due-items";
import { buildAgentRules } from "../../../lib/consul/acl";
import { buildAgentOverrides } from "../../../lib/consul/existing-servers";
import { pinnedVersion } from "../../../lib/consul/releases";
import { parseSettings, SettingsError } from "../../../settings";
import { mistakesIn } from "../../support/settings-errors";

type Tree = Readonly<Record<string, unknown>>;

const key = `${"A".repeat(43)}=`;
const servers = { platform: "existing", addresses: ["10.16.190.28", "10.16.190.29", "10.16.190.30"] };
const pem = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n";

/** Settings that are right, with others among the servers' and beside them. */
const given = (own: Tree = {}, more: Tree = {}): Tree => ({
  environment: "prod",
  cluster: { context: "prod" },
  servers: { ...servers, ...own },
  agents: {},
  ...more,
});

describe("existing servers in the settings", () => {
  it("are taken with their addresses alone, and with keys, tokens and authority", () => {
    equal(mistakesIn(given()), "");
    const all = {
      gossipKey: key,
      otherGossipKey: key.replace("A", "B"),
      caCertificate: pem,
      agentToken: "the_one_ring",
    };
    const apps = [{ name: "orders", namespace: "shop" }];
    equal(mistakesIn(given({ ...all, managementToken: "x" }, { apps, monitoring: {}, machines: {} })), "");
    equal(mistakesIn(given({ agentToken: "x" }, { agents: undefined, cluster: undefined, machines: {} })), "");
  });

  const refused: Readonly<Record<string, readonly [own: Tree, more: Tree, said: RegExp]>> = {
    "no address": [{ addresses: [] }, {}, /^servers\.addresses: at least one address/],
    "an address twice": [
      { addresses: ["10.0.0.1", "10.0.0.2", "10.0.0.1"] },
      {},
      /^servers\.addresses\[2\]: another address: servers\.addresses\[0\] has this one already$/,
    ],
    "a name for an address": [{ addresses: ["consul-1"] }, {}, /^servers\.addresses\[0\]: an IPv4 address such as/],
    "a gossip key that is none": [{ gossipKey: "secret" }, {}, /^servers\.gossipKey: a gossip key: 16, 24 or 32 bytes/],
    "a second gossip key alone": [{ otherGossipKey: key }, {}, /^servers\.otherGossipKey: another key beside/],
    "one gossip key twice": [
      { gossipKey: key, otherGossipKey: key },
      {},
      /^servers\.otherGossipKey: another key beside/,
    ],
    "a path for a certificate": [{ caCertificate: "ca.pem" }, {}, /^servers\.caCertificate: certificates as PEM/],
    "a private key beside the certificate": [
      { caCertificate: `${pem}-----BEGIN PRIVATE KEY-----\nx\n-----END PRIVATE KEY-----\n${pem}` },
      {},
      /^servers\.caCertificate: certificates as PEM.* and no key$/,
    ],
    "a token with a line end": [
      { agentToken: "x\n" },
      {},
      /^servers\.agentToken: a token of the servers, without blanks/,
    ],
    "nothing beside them": [{}, { agents: undefined }, /^agents: a consul:agents block, or consul:machines/],
    "a migration": [{}, { migration: {} }, /^migration: only in the stack that has the servers/],
    snapshots: [{}, { backups: {} }, /^backups: nothing: run `consul snapshot save`/],
    "a lost server": [{}, { gate: { skip: ["consul-1"] } }, /^gate\.skip: nothing: existing servers are never changed/],
    "their gossip key where ours is": [
      {},
      { gossip: { existingKey: key } },
      /^gossip\.existingKey: nothing: the key is consul:servers\.gossipKey$/,
    ],
    "applications without a token that makes theirs": [
      { agentToken: "x" },
      { apps: [] },
      /^apps: consul:servers\.managementToken beside it, which makes .*; servers without ACLs need no tokens$/,
    ],
    "logins without it": [
      {},
      { logins: { apiServer: "https://10.0.0.1:6443", namespaces: [] } },
      /^logins: consul:servers\.managementToken/,
    ],
    "metrics of servers with ACLs without it": [
      { agentToken: "x" },
      { monitoring: {} },
      /^monitoring\.scrape: false, or consul:servers\.managementToken beside it/,
    ],
    "agents' token to be made, and nowhere to make it": [
      { managementToken: "x" },
      { agents: undefined, cluster: undefined, machines: {} },
      /^servers\.agentToken: a token: only a Job in consul:cluster/,
    ],
    "contents and no agent to write them through": [
      { agentToken: "x" },
      { agents: undefined, cluster: undefined, machines: {}, contents: "contents/prod" },
      /^contents: consul:agents beside it: `up` writes through them$/m,
    ],
    "contents and no token to write them with": [
      { agentToken: "x" },
      { contents: "contents/prod" },
      /^contents: consul:servers\.managementToken beside it/,
    ],
    "agents of this machine": [{}, { agents: { platform: "local", nodes: [] } }, /^agents\.nodes: at least one agent/],
  };
  for (const [what, [own, more, said]] of Object.entries(refused)) {
    it(`are refused with ${what}`, () => match(mistakesIn(given(own, more)), said));
  }

  it("are never shown where they are secret", () => {
    const secret = { gossipKey: "hidden", otherGossipKey: "hidden", agentToken: "hid den", managementToken: "hid den" };
    throws(
      () => parseSettings(given({ ...secret, caCertificate: "hidden" })),
      (error: SettingsError) => {
        equal(error.issues.length, 5);
        match(error.message, /servers\.agentToken: "\[secret\]"/);
        return !/hid ?den/.test(error.message);
      },
    );
    throws(
      () => parseSettings(given({}, { servers: { ...secret, platform: "other" } })),
      (error: SettingsError) => error.message.includes("existing") && !/hid ?den/.test(error.message),
    );
  });

  it("have nothing that is due but their agents' version", () => {
    const settings = parseSettings(given());
    const deployed = { expiry: {} as never, consulVersion: settings.version };
    deepEqual(listDueItems(settings, deployed, new Date("2100-01-01")), []);
  });
});

describe("an agent at existing servers", () => {
  const secrets = { caCertificate: "PEM", gossipKey: "key", agentToken: "token" };
  const terms = { ...secrets, autoEncrypt: true, verifyServerHostname: true };
  it("differs in nothing from one at ours where they are as ours", () => {
    deepEqual(buildAgentOverrides({ ...terms, aclDefaultPolicy: "deny" }), {
      acl: { enabled: true, default_policy: "deny" },
      auto_encrypt: { tls: true },
      tls: { defaults: { verify_outgoing: true }, internal_rpc: { verify_server_hostname: true } },
    });
  });

  it("has the rules of one at ours", () =>
    match(buildAgentRules(pinnedVersion).join("\n"), /^node_prefix "" \{ policy = "write" \}\n/));
});
