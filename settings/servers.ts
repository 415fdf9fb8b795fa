import { z } from "zod";
import { ecsServers } from "./ecs-servers";
import { existingServers } from "./existing-servers";
import { kubernetesServers } from "./kubernetes-servers";
import { localServers } from "./local";
import { rule } from "./validation";
import { dnsLabel, integer, ipv4, list, oneOf } from "./values";

export const servers = z.discriminatedUnion(
  "platform",
  [ecsServers, kubernetesServers, existingServers, localServers],
  { error: "must specify a platform: ecs, kubernetes, existing or local" },
);

export const gate = z.strictObject({
  waitMinutes: integer(1, 240, "minutes")
    .default(10)
    .describe(
      "How long an update waits for servers to be healthy voters, before each server is changed and at the end. Also limits the wait for an instance to accept commands.",
    ),
  skip: list(dnsLabel, "a list of server names")
    .default([])
    .describe(
      "Names of failed servers. The quorum gate does not wait for them, and an update repairs them. Clear the list afterwards.",
    ),
});

export const migration = z
  .strictObject({
    servers: list(ipv4, "a list of the legacy servers' IP addresses")
      .default([])
      .describe(
        "IP addresses of the legacy servers, which the new servers join and replace. Clear the list after they leave the cluster.",
      ),
    acl: oneOf("none", "allow", "deny")
      .default("deny")
      .describe(
        "ACL mode of the legacy cluster: `none` if ACLs are disabled, otherwise its `default_policy` (`allow` if unset). Until the migration ends, the new nodes allow whatever the legacy cluster allows.",
      ),
    tls: oneOf("offer", "use")
      .default("offer")
      .describe(
        "TLS mode of the new servers. `offer` accepts incoming TLS connections. `use` also uses TLS for outgoing connections. TLS is required after the migration.",
      ),
  })
  .check(
    rule(({ servers, tls }, report) => {
      if (servers.length === 0 || tls === "offer") return;
      report(["tls"], 'must be "offer" until migration.servers is empty: the legacy servers do not use TLS');
    }),
  );
