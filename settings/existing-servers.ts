import { z } from "zod";
import { reportDuplicates, rule } from "./validation";
import { flag, gossipKey, ipv4, list, oneOf, secret, text } from "./values";

const token = secret(text("an ACL token with no whitespace", /^[\x21-\x7e]+$/));

export const caCertificatePem = text(
  "one or more PEM certificates, starting with -----BEGIN CERTIFICATE-----, with no private key",
  /^\s*-----BEGIN CERTIFICATE-----[\s\S]+-----END CERTIFICATE-----\s*$/,
  (pem) => pem.includes("PRIVATE KEY"),
);

export const existingServers = z
  .strictObject({
    platform: z
      .literal("existing")
      .describe("Where the servers run. `existing` connects to servers managed elsewhere and never modifies them."),
    addresses: list(ipv4, "a list of server IP addresses")
      .min(1, { error: "must contain at least one server address, preferably all of them" })
      .check(
        rule((addresses, report) => {
          const entries = addresses.map((address, i) => [[i], address] as const);
          reportDuplicates(entries, report, ["servers", "addresses"]);
        }),
      )
      .describe("IP addresses of all servers. Agents join them on port 8301."),
    gossipKey: gossipKey
      .optional()
      .describe("Gossip encryption key of the servers (`encrypt`). If not set, gossip is not encrypted."),
    otherGossipKey: gossipKey
      .optional()
      .describe("Second key in the servers' keyring. Set it during a gossip key rotation."),
    caCertificate: caCertificatePem
      .optional()
      .describe(
        "PEM certificate of the CA that signed the server certificates. If set, agents connect over TLS and the API uses HTTPS on port 8501. Otherwise the API uses HTTP on port 8500.",
      ),
    autoEncrypt: flag
      .default(true)
      .describe(
        "Whether agents request a client certificate from the servers. Requires `auto_encrypt.allow_tls` on the servers. Set to false if they do not require client certificates (`verify_incoming`).",
      ),
    verifyServerHostname: flag
      .default(true)
      .describe(
        "Requires server certificates to be valid for server.<datacenter>.consul, like those from `consul tls cert create`.",
      ),
    agentToken: token
      .optional()
      .describe(
        "ACL token with which agents register their nodes. If not set, a Job creates one with `servers.managementToken`. If neither is set, agents run without ACLs.",
      ),
    managementToken: token
      .optional()
      .describe("ACL token with `acl:write`. Used to create the tokens for `apps`, `logins` and `monitoring.scrape`."),
    aclDefaultPolicy: oneOf("deny", "allow")
      .default("deny")
      .describe("The servers' `acl.default_policy`. Agents are configured with the same value."),
  })
  .check(
    rule(({ gossipKey, otherGossipKey }, report) => {
      if (otherGossipKey === undefined) return;
      if (gossipKey === undefined || gossipKey === otherGossipKey) {
        report(["otherGossipKey"], "requires servers.gossipKey (the primary key) and must differ from it");
      }
    }),
  );
