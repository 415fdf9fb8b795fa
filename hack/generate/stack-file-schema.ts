import { JsonSchema } from "../../settings/json-schema";

/** What `pulumi config set --secret` writes in place of a value. */
const encryptedValueSchema = {
  type: "object",
  properties: { secure: { type: "string" } },
  required: ["secure"],
  additionalProperties: false,
};

/**
 * Builds the JSON Schema that editors use to validate a stack file, Pulumi.<stack>.yaml.
 * @param settingsSchema the schema of all settings, without the `consul:` prefix on their keys
 */
export function buildStackFileSchema(settingsSchema: JsonSchema): JsonSchema {
  const { properties = {}, required = [] } = settingsSchema;

  const prefixedProperties: Record<string, JsonSchema> = {};
  for (const [name, setting] of Object.entries(properties)) {
    prefixedProperties[`consul:${name}`] = allowNumericString(allowEncryptedSecrets(setting) as JsonSchema);
  }
  const unknownSettingPattern = `^consul:(?!(${Object.keys(properties).join("|")})$)`;

  const config: JsonSchema = {
    description: "Keys that start with consul: configure this program. Other prefixes configure Pulumi providers.",
    type: "object",
    properties: prefixedProperties,
    patternProperties: { [unknownSettingPattern]: false },
    required: required.map((name) => `consul:${name}`),
  };

  return {
    $schema: "http://json-schema.org/draft-07/schema#",
    title: "Pulumi stack file for Consul, generated from settings/ by `npm run expected`",
    type: "object",
    properties: {
      config,
      secretsprovider: { type: "string" },
      encryptedkey: { type: "string" },
      encryptionsalt: { type: "string" },
      environment: { description: "Pulumi ESC environments to import", type: ["array", "object"] as never },
    },
    required: ["config"],
    additionalProperties: false,
  };
}

/** `pulumi config set` writes a top-level number as a string. */
function allowNumericString(setting: JsonSchema): JsonSchema {
  if (setting.type !== "integer") return setting;
  return { ...setting, type: ["integer", "string"] as never, pattern: "^\\d+$" };
}

/** Lets every secret (`writeOnly`) value in a schema be either plaintext or encrypted. */
function allowEncryptedSecrets(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(allowEncryptedSecrets);
  if (schema === null || typeof schema !== "object") return schema;

  const copy = Object.fromEntries(Object.entries(schema).map(([key, child]) => [key, allowEncryptedSecrets(child)]));
  if (copy.writeOnly !== true) return copy;

  const { description, ...plaintextSchema } = copy;
  return { description, anyOf: [plaintextSchema, encryptedValueSchema] };
}
