// Finds configuration for a Spring profile that the profile does not get. See "Spring Cloud Consul" in
// docs/contributing/assumptions/consul.md.

import { loadAll } from "js-yaml";
import { springFileExtensions } from "../../consul/acl/presets";
import { matchesService } from "../../consul/service-patterns";
import type { Defect, DefectContext } from "./types";

type Property = readonly [name: string, value: string];

const activation = /^spring\.(profiles|config\.activate\.on-?(profile|cloud-?platform))(\[\d+\])?$/i;

/** Finds documents that depend on a profile, as in an application.yml. Spring Cloud Consul merges them all. */
export function findMergedProfiles(
  key: string,
  text: string,
  format: "yaml" | "properties",
  { environment, isReadBySpring }: DefectContext,
): Defect | undefined {
  if (!/^[#!]?---/m.test(text)) return undefined;

  const documents = parseDocuments(text, format).filter((properties) => properties.length > 0);
  if (documents.length < 2 || documents.flatMap(listProfiles).length === 0) return undefined;

  const replacement = key.replace(/(,[^/]*)?\/data$/, ",PROFILE/data").replace(/\.\w+$/, "-PROFILE$&");
  return {
    message: `Spring merges all documents, whatever their profile, and the last wins. Move each to kv/${replacement}`,
    isUncertain: !(isReadBySpring(key) && environment !== undefined && isOverridden(documents, environment)),
  };
}

function parseDocuments(text: string, format: "yaml" | "properties"): Property[][] {
  if (format === "properties") {
    const parseLines = (lines: string): Property[] =>
      Array.from(lines.matchAll(/^[ \t]*([\w.[\]-]+)[ \t]*[=:](.*)/gm), ([, name = "", value = ""]) => [name, value]);
    return text.split(/^[#!]---[ \t]*$/m).map(parseLines);
  }

  try {
    return loadAll(text).map((document) => flatten(document, ""));
  } catch {
    // spring.ts reports invalid YAML.
    return [];
  }
}

function flatten(value: unknown, path: string): Property[] {
  if (typeof value !== "object") return [[path, typeof value === "string" ? value : JSON.stringify(value)]];
  if (Array.isArray(value)) return value.flatMap((element, i) => flatten(element, `${path}[${i}]`));
  return Object.entries(value ?? {}).flatMap(([name, field]) => flatten(field, path ? `${path}.${name}` : name));
}

function listProfiles(document: readonly Property[]): string[] {
  return document.flatMap(([name, value]) => (activation.test(name) ? value.trim().split(/\s*[,|]\s*/) : []));
}

/** Whether a later document for other profiles changes a value that the document of `profile` sets. */
function isOverridden(documents: readonly Property[][], profile: string): boolean {
  const index = documents.findLastIndex((document) => listProfiles(document).includes(profile));
  const own = new Map(documents[index]?.filter(([name]) => !activation.test(name)));

  const later = documents.slice(index + 1).filter((document) => listProfiles(document).length > 0);
  return new Map(later.flat()).entries().some(([name, value]) => own.has(name) && own.get(name) !== value);
}

/** Spring also requests the files of a profile that has none, so a profile need not show in the folder. */
export function findMissingProfileAccess(key: string, { apps }: DefectContext): Defect | undefined {
  const name = /^config\/([^/,]+)\.(?:ya?ml|properties)$/.exec(key)?.[1];
  if (name === undefined) return undefined;

  const readers = apps.filter((app) => app.hasPreset && (name === "application" || matchesService(app.services, name)));
  if (readers.length === 0 || readers.some(({ canReadProfileFiles }) => canReadProfileFiles)) return undefined;

  const prefixes = new Set(["application", name].map((context) => `config/${context}-PROFILE.`));
  return {
    message:
      "with bootstrap.yml, Spring exits if it may not read the files of an active profile, even if they do not exist. " +
      `Add ${[...prefixes].join(" and ")} to kv.read`,
    isUncertain: true,
  };
}

/** The preset cannot grant `config/orders-prod.yml`, which may as well belong to a service named `orders-prod`. */
export function findUnreadableProfile(key: string, { apps }: DefectContext): Defect | undefined {
  const name = /^config\/([^/]+)\.(?:ya?ml|properties)$/.exec(key)?.[1];
  if (name === undefined || apps.some(({ services }) => matchesService(services, name))) return undefined;

  const readers = apps
    .filter(({ hasPreset }) => hasPreset)
    .flatMap(({ services, canRead }) =>
      ["application", ...services]
        .filter((context) => name.startsWith(`${context}-`))
        .map((context) => {
          const prefixes = [...new Set([`config/application${name.slice(context.length)}.`, `config/${name}.`])];
          const keys = prefixes.flatMap((prefix) => springFileExtensions.map((extension) => prefix + extension));
          return { prefixes, isGranted: keys.every(canRead) };
        }),
    );

  const [reader] = readers;
  if (reader === undefined || readers.some(({ isGranted }) => isGranted)) return undefined;
  return {
    message:
      "`preset: spring` does not cover a profile's files, and Spring exits if one is denied. " +
      `Add ${reader.prefixes.join(" and ")} to kv.read`,
    isUncertain: true,
  };
}
