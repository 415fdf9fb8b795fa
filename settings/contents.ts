import { z } from "zod";
import { secret, text, whole } from "./values";

export const contents = text(
  "a folder of the project, such as contents/prod, by its path from Pulumi.yaml",
  /^[^\s/\\]([^\\]*\S)?$/,
  (path) => path.split("/").includes(".."),
);

export const secretKeys = z.record(
  text("a key such as config/orders/password"),
  secret(z.string({ error: "text: put numbers into quotes" })),
  { error: "a map of keys and their values" },
);

export const contentsSecrets = z.record(
  text("a name of letters, digits, dots, dashes and underscores, such as orders-db", /^[\w.-]+$/),
  secret(z.string({ error: "text: put numbers into quotes" })),
  { error: "a map of names and their values" },
);

export const contentsAllowDeletions = whole(0, 1_000_000);

/** Whether requests to Consul go through this stack's agents: the servers are another stack's, or somebody else's. */
export function throughAgents({ servers }: { readonly servers?: { readonly platform: string } | undefined }): boolean {
  return servers === undefined || servers.platform === "existing";
}
