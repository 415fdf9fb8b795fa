import { unresolvedHost } from "../../lib/alerts/formats";
import { jsonSchema } from "../../settings";
import { listSettings } from "../../settings/json-schema";

/**
 * Returns a value that passes a setting's validation, for a preview to use in place of an encrypted value.
 * @param path the path of the value, such as consul:servers.nodes[0].address
 * @param index a different number for each value, because names, addresses and keys must be unique
 */
export function createPlaceholder(path: string, index: number): unknown {
  const key = path.replace(/^consul:/, "").replace(/\[\d+\]/g, "[]");
  const schema = listSettings(jsonSchema()).find((setting) => setting.key === key)?.schema ?? {};

  const schemaValue = schema.default ?? schema.enum?.[0] ?? schema.minimum;
  if (schemaValue !== undefined) return schemaValue;

  const pattern = new RegExp(schema.pattern ?? "");
  return listCandidates(index).find((candidate) => pattern.test(candidate)) ?? "[secret]";
}

/** Returns a sample string for each format that a setting can require. */
function listCandidates(index: number): string[] {
  return [
    "[secret]",
    Buffer.alloc(32, `encrypted ${index} `).toString("base64"),
    `encrypted-${index}`,
    `10.255.255.${index}`,
    `127.255.255.${index}`,
    `10.255.${index}.0/24`,
    `vpc-encrypted${index}`,
    `vsw-encrypted${index}`,
    `sg-encrypted${index}`,
    `https://${unresolvedHost}`,
    "encrypted.example:1",
    "ecs.g7.large",
    "a/b/c",
    "1h",
    "/encrypted",
    "encrypted/",
    "-----BEGIN CERTIFICATE-----\nencrypted\n-----END CERTIFICATE-----\n",
  ];
}
