// Validates the objects (config entries, prepared queries and external services) in a file, and converts them to the
// form that Consul's API accepts.

import { extname } from "path";
import { isTemplate } from "../../consul/kinds/queries";
import { entryKinds, nearest, ReportError, toApiObject, typeOf } from "../../consul/kinds/fields";
import { Item, Json, Kind, omit } from "../../consul/kinds/model";
import { isSecretReference } from "../secrets";
import { parseObjects } from "../../consul/kinds/parse";

/** Fields that a file saved from an API response has, and that must not be sent back. */
const generatedFields = ["CreateIndex", "ModifyIndex", "RaftIndex", "Hash"];

/** Config entries that exist only once, so that their name is optional. */
const singletonNames: Readonly<Record<string, string>> = {
  "proxy-defaults": "global",
  mesh: "mesh",
  "exported-services": "default",
};

/** Reads a file in entries/, queries/ or services/. @throws if it cannot be parsed */
export function readObjects(kind: Exclude<Kind, "keys">, file: string, text: string, report: ReportError): Item[] {
  const extensions = [...(kind === "entries" ? [".hcl"] : []), ".json", ".yaml", ".yml"];
  const extension = extname(file).toLowerCase();
  if (!extensions.includes(extension)) throw new Error(`the file name must end with ${extensions.join(", ")}`);

  const read = { entries: readEntry, queries: readQuery, services: readService }[kind];
  return parseObjects(text, extension).map((object) => read(object, report));
}

function readEntry(object: Json, report: ReportError): Item {
  const kind = stringField(object, "kind");
  if (kind === "") report("Kind", "required, for example service-defaults");

  // A kind that resembles no known one may belong to a later Consul version.
  const type = typeOf(kind);
  const suggestion = type === undefined ? nearest(kind, entryKinds) : undefined;
  if (suggestion !== undefined) report("Kind", `there is no kind ${kind}: did you mean ${suggestion}?`);

  const value = omit(toApiObject(object, type ?? "any", report), ...generatedFields, "Status");
  const name = stringField(value, "name") || (singletonNames[kind] ?? "");
  if (name === "") report("Name", "required");
  return { kind: "entries", name: `${kind}/${name}`, value };
}

function readQuery(object: Json, report: ReportError): Item {
  const value = toApiObject(omit(object, ...generatedFields), "PreparedQueryDefinition", report);
  const name = stringField(value, "name");
  const token = stringField(value, "token");

  if (name === "" && !isTemplate(value)) report("Name", "required, except for the catch-all template");
  if (token !== "" && !isSecretReference(token)) {
    report("Token", "a token is a secret. Remove it, or use ${pulumi-secret:NAME}");
  }
  return { kind: "queries", name, value: token === "" ? omit(value, "ID", "Token") : omit(value, "ID") };
}

function readService(object: Json, report: ReportError): Item {
  const value = toApiObject(omit(object, ...generatedFields), "CatalogRegistration", report);
  const service = (value.Service ?? {}) as Json;
  const node = stringField(value, "node");
  const name = stringField(service, "service");

  if (node === "") report("Node", "required");
  if (node.includes("/")) report("Node", "must not contain a slash");
  if (stringField(value, "address") === "" && !value.SkipNodeUpdate) report("Address", "required");
  if (name === "") report("Service.Service", "required");
  return { kind: "services", name: `${node}/${stringField(service, "id") || name}`, value };
}

/** Looks a field up case-insensitively. Empty if it is missing or not a string. */
function stringField(object: Json, field: string): string {
  const value = Object.entries(object).find(([name]) => name.toLowerCase() === field)?.[1];
  return typeof value === "string" ? value : "";
}
