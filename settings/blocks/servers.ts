import { z } from "zod";
import { ecsServers } from "./ecs-servers";
import { existingServers } from "./existing-servers";
import { kubernetesServers } from "./kubernetes-servers";
import { localServers } from "./local";
import { dnsLabel, flag, integer, list, oneOf } from "./values";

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
  ignoreMissingTokens: flag
    .optional()
    .describe(
      "Lets an update remove `migration` although some services have no ACL token, or may have none. Remove this setting afterwards.",
    ),
  allowDeletion: list(
    oneOf(
      "coredns-patch",
      "node-gossip-rules",
      "namespace",
      "server-volumes",
      "snapshot-volume",
      "controller",
      "app-tokens",
      "agents",
      "injection",
    ),
    "a list of names",
  )
    .optional()
    .describe(
      "Lets an update delete something that is in use. The error of the rejected update names the entry to add. Remove the entry afterwards.",
    ),
});

/** Whether requests to Consul go through this stack's agents, because the stack does not manage the servers. */
export function connectsThroughAgents({
  servers,
}: {
  readonly servers?: { readonly platform: string } | undefined;
}): boolean {
  return servers === undefined || servers.platform === "existing";
}
