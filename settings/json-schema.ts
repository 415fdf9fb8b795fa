import type { z } from "zod";

export type JsonSchema = z.core.JSONSchema.BaseSchema;

export interface Setting {
  /** The setting's path, such as servers.dataDisk.size or apps[].name. */
  readonly key: string;
  /** The platform that the setting applies to, if its block differs by platform. */
  readonly platform?: string | undefined;
  readonly required: boolean;
  readonly schema: JsonSchema;
}

/** Flattens a JSON Schema into a list of settings. A list with a title is one setting: its items are not expanded. */
export function listSettings(parent: JsonSchema, parentKey = "", platform?: string): Setting[] {
  return Object.entries(parent.properties ?? {}).flatMap(([name, property]) => {
    const schema = property as JsonSchema;
    const key = parentKey === "" ? name : `${parentKey}.${name}`;

    const items = schema.title === undefined ? (schema.items as JsonSchema | undefined) : undefined;
    if (items?.properties) return listSettings(items, `${key}[]`, platform);

    if (schema.oneOf) {
      return schema.oneOf.flatMap((variant) => {
        const variantPlatform = String((variant.properties?.platform as JsonSchema).const);
        return listSettings(variant, key, variantPlatform);
      });
    }

    const setting = { key, platform, required: parent.required?.includes(name) === true, schema };
    if (!schema.properties) return [setting];

    // A setting that is either a boolean or a block, such as servers.ui, is listed along with its children.
    const children = listSettings(schema, key, platform);
    return schema.type === "object" ? children : [setting, ...children];
  });
}
