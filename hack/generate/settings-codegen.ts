// Generates the committed files that are derived from the settings schema: the reference tables in the docs, the JSON
// Schema for editors, and the component's argument types.
import { readFileSync } from "fs";
import { join, posix } from "path";
import { programDir } from "../../cli/project/paths";
import { jsonSchema } from "../../settings";
import { JsonSchema, listSettings, Setting } from "../../settings/json-schema";
import { settingsAcceptingOutputs } from "../../stacks/component/with-outputs";
import { formatWithPrettier } from "./prettier";
import { buildStackFileSchema } from "./stack-file-schema";

// These paths are relative to the project root.
export const schemaFile = "settings/stack-file.schema.json";
export const tablesFile = "docs/reference/settings.md";
export const typesFile = "stacks/component/args.ts";

/** Returns the content of `schemaFile`. */
export function generateStackFileSchema(): Promise<string> {
  return formatWithPrettier(JSON.stringify(buildStackFileSchema(jsonSchema())), schemaFile);
}

/** Returns the content of `typesFile`, which declares `ConsulClusterArgs`. */
export async function generateArgTypes(): Promise<string> {
  const { compile } = await import("json-schema-to-typescript");
  const bannerComment = [
    "/* eslint-disable -- generated */",
    "// Generated from settings/ by `npm run expected`. Do not edit.",
    'import type * as pulumi from "@pulumi/pulumi";',
  ].join("\n");

  const source = await compile(toArgsSchema(jsonSchema()) as object, "ConsulClusterArgs", {
    bannerComment,
    additionalProperties: false,
  });
  return formatWithPrettier(source, typesFile);
}

/** Schema keywords that are left out of the argument types. A `title`, for example, would become a named type. */
const omittedKeywords = ["title", "default", "minItems", "maxItems", "not"];

/**
 * Adapts part of the settings schema for json-schema-to-typescript.
 * @param settingName the name of the property that `schema` describes, if any
 */
function toArgsSchema(schema: unknown, settingName = ""): unknown {
  if (Array.isArray(schema)) {
    return schema.filter((variant) => !isLocalPlatform(variant as JsonSchema)).map((variant) => toArgsSchema(variant));
  }
  if (schema === null || typeof schema !== "object") return schema;

  const keywords: Record<string, unknown> = {};
  for (const [keyword, value] of Object.entries(schema)) {
    if (omittedKeywords.includes(keyword)) continue;

    if (keyword === "properties") {
      const properties = Object.entries(value as object).map(([name, child]) => [name, toArgsSchema(child, name)]);
      keywords[keyword] = Object.fromEntries(properties);
    } else {
      keywords[keyword] = toArgsSchema(value, keyword === "additionalProperties" ? settingName : "");
    }
  }

  const { default: defaultValue, description, type } = schema as JsonSchema;
  const hasScalarDefault = ["string", "number", "boolean"].includes(typeof defaultValue) && defaultValue !== "";
  if (hasScalarDefault) keywords.description = appendDefault(description, defaultValue);
  if (type === "string" && settingsAcceptingOutputs.includes(settingName)) keywords.tsType = "pulumi.Input<string>";

  return keywords;
}

/** The `local` platform exists only for `npm start`, so it is not part of the component's API. */
function isLocalPlatform(schema: JsonSchema): boolean {
  return (schema.properties?.platform as JsonSchema | undefined)?.const === "local";
}

function appendDefault(description: string | undefined, defaultValue: unknown): string {
  const sentence = `Default: ${JSON.stringify(defaultValue)}.`;
  return description ? `${description.replace(/\.$/, "")}. ${sentence}` : sentence;
}

/** Returns the content of `tablesFile` with its tables regenerated. */
export function generateSettingsDoc(): Promise<string> {
  const document = readFileSync(join(programDir, tablesFile), "utf8");
  return formatWithPrettier(replaceSettingsTables(document, listSettings(jsonSchema())), tablesFile);
}

const tableSectionPattern = /(<!-- settings: ([^>]+) -->\n)[\s\S]*?(<!-- \/settings -->)/g;
const tableHeader = ["| key | default | value | meaning |", "| --- | --- | --- | --- |"];

/**
 * Regenerates the table between each pair of markers, such as `<!-- settings: servers ecs -->` and
 * `<!-- /settings -->`. The opening marker lists blocks, each followed by a platform if the block has several.
 * `scalars` selects the top-level settings that are not blocks.
 * @throws if a setting is in no table or in two, or a marker names an unknown block
 */
export function replaceSettingsTables(document: string, settings: readonly Setting[]): string {
  const remaining = new Set(settings);

  function takeSettings(block: string): Setting[] {
    const blockSettings = [...remaining].filter((setting) => getBlockName(setting) === block);
    if (blockSettings.length === 0) {
      throw new Error(`${tablesFile}: the settings block ${block} is unknown or already has a table`);
    }

    for (const setting of blockSettings) remaining.delete(setting);
    return blockSettings;
  }

  const updated = document.replace(tableSectionPattern, (_, startMarker: string, blocks: string, endMarker: string) => {
    const rows = blocks.split(", ").flatMap(takeSettings).map(formatRow);
    return [startMarker, ...tableHeader, ...rows, "", endMarker].join("\n");
  });

  if (remaining.size > 0) {
    const keys = [...remaining].map(({ key }) => key).join(", ");
    throw new Error(`${tablesFile}: no table lists ${keys}; add the block to a <!-- settings: ... --> marker`);
  }
  return updated;
}

function getBlockName({ key, platform }: Setting): string {
  if (/^\w+$/.test(key)) return "scalars";

  const block = /^\w+/.exec(key)?.[0] ?? "";
  return platform === undefined ? block : `${block} ${platform}`;
}

function formatRow(setting: Setting): string {
  const { key, schema } = setting;
  const cells = [`\`${key}\``, formatDefault(setting), describeType(schema), toMarkdown(schema.description ?? "")];
  const escapedCells = cells.map((cell) => cell.replaceAll("|", "\\|").replaceAll("<", "\\<"));

  return `| ${escapedCells.join(" | ")} |`;
}

function formatDefault({ required, schema }: Setting): string {
  if (required) return "required";
  if (schema.default === undefined || schema.default === "") return "none";

  return `\`${typeof schema.default === "string" ? schema.default : JSON.stringify(schema.default)}\``;
}

/** Outside code spans, escapes underscores and turns `docs/` paths into links. */
function toMarkdown(description: string): string {
  const parts = description.split(/(`[^`]*`)/).map((part, index) => {
    const isCodeSpan = index % 2 === 1;
    if (isCodeSpan) return part;
    return part.replaceAll("_", "\\_").replace(/\bdocs\/([\w/-]+\.md)(#[\w-]+)?/g, formatPageLink);
  });
  return parts.join("");
}

/** Links from docs/reference/settings.md to another page of the manual. */
function formatPageLink(_match: string, page: string, anchor = ""): string {
  return `[${posix.basename(page)}](${posix.relative("reference", page)}${anchor})`;
}

function describeType(schema: JsonSchema): string {
  if (schema.title !== undefined) return schema.title;
  if (schema.enum) return formatChoices(schema.enum);
  if (schema.const !== undefined) return formatChoices([schema.const]);

  switch (schema.type) {
    case "boolean":
      return formatChoices([true, false]);
    case "array": {
      const minimum = schema.minItems === undefined ? "" : `, at least ${schema.minItems}`;
      return `list: ${describeType(schema.items as JsonSchema)}${minimum}`;
    }
    case "object":
      return "map";
    case "string":
      return "string";
    default:
      return "`true`, `false` or a block";
  }
}

function formatChoices(choices: readonly unknown[]): string {
  return choices.map((choice) => `\`${String(choice)}\``).join(", ");
}
