import { z } from "zod";
import { integer, secret, text } from "./values";

export const contents = text(
  "a folder inside the project, relative to Pulumi.yaml, such as contents/prod",
  /^[^\s/\\]([^\\]*\S)?$/,
  (path) => path.split("/").includes(".."),
);

const secretValue = () => secret(z.string({ error: "must be a string" }));

export const secretKeys = z.record(text("a KV key such as config/orders/password"), secretValue(), {
  error: "must be a map of KV keys to values",
});

export const contentsSecrets = z.record(
  text("a name of letters, digits, dots, hyphens and underscores, such as orders-db", /^[\w.-]+$/),
  secretValue(),
  { error: "must be a map of secret names to values" },
);

export const contentsAllowDeletions = integer(0, 1_000_000);
