import { dirname } from "path/posix";
import { z } from "zod";
import { snapshotMetricsKey } from "../lib/consul/application-acl";
import { reservedServices } from "../lib/consul/logins";
import { contents } from "./contents";
import { reportDuplicates, rule } from "./validation";
import { dnsLabel, flag, generation, list, text } from "./values";

/** Compares case-insensitively, as Consul's catalog does. */
function matchesReservedService(pattern: string): boolean {
  const name = pattern.toLowerCase();
  if (!name.endsWith("*")) return reservedServices.includes(name);
  return reservedServices.some((service) => service.startsWith(name.slice(0, -1)));
}

const serviceName = text(
  "a service name or a prefix ending in *, such as orders or orders-*, that does not match the reserved services consul and consul-members",
  /^[A-Za-z0-9][A-Za-z0-9_.-]*\*?$/,
  matchesReservedService,
);

const prefixPattern = /^[^\s"\\/][^\s"\\]*$/;
const expectedPrefix = "a KV prefix such as config/orders/, with no quotes or leading slash";
const reservedPrefix = `${dirname(snapshotMetricsKey)}/`;

const readPrefix = text(expectedPrefix, prefixPattern);
const writePrefix = text(
  `${expectedPrefix}, that does not overlap the reserved prefix ${reservedPrefix}`,
  prefixPattern,
  (value) => reservedPrefix.startsWith(value) || value.startsWith(reservedPrefix),
);
const prefixList = (prefix: z.ZodString) => list(prefix, "a list of KV prefixes").default([]);

/** The ACL settings that `apps` and `logins` share. */
export const permissions = {
  services: list(serviceName, "a list of service names"),
  kv: z
    .strictObject({
      read: prefixList(readPrefix).describe("KV prefixes that the application can read."),
      write: prefixList(writePrefix).describe("KV prefixes that the application can read and write."),
    })
    .prefault({})
    .describe("KV permissions of the application."),
  policy: text("a string of Consul ACL rules").optional().describe("Additional rules in Consul's ACL policy language."),
};

const app = z.strictObject({
  name: dnsLabel
    .refine((name) => !name.startsWith("consul-") && name !== "secrets", {
      error: 'must not be "secrets" or start with "consul-": these names are reserved',
    })
    .describe(
      "Name of the application. Used for its ACL policy, its token and the Secret <name>-consul-token. Cannot be `secrets` or start with `consul-`.",
    ),
  namespace: dnsLabel
    .optional()
    .describe(
      "Existing namespace in which to create the token Secret. Omit it for an application outside Kubernetes, and read the token from the `appTokens` output.",
    ),
  services: permissions.services
    .default([])
    .describe(
      "Services that the application can register, as names or prefixes ending in `*`. It can always discover all services.",
    ),
  kv: permissions.kv,
  policy: permissions.policy,
  contents: contents
    .optional()
    .describe(
      "Folder of KV keys to sync with the application's own token. Every key must be under a `kv.write` prefix. See docs/contents.md.",
    ),
  tokenGeneration: generation.describe("Increment to rotate the token. The previous token stays valid."),
  revokeOldToken: flag
    .default(false)
    .describe(
      "Revokes the previous generation's token. Enable it once the application uses the new token, or immediately if the old one leaked.",
    ),
});

/** Removing an entry revokes its token. Removing the whole list also removes the step that revokes tokens. */
export const apps = list(app, "a list of applications").check(
  rule((entries, report) => {
    const names = entries.map(({ name }, i) => [[i, "name"], name] as const);
    reportDuplicates(names, report, ["apps"]);
  }),
);
