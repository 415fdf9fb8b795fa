// Finds and resolves the references to Pulumi secrets (consul:contentsSecrets) in the files of a contents folder.

import { isObject, Value } from "../consul/kinds/model";

/** `${pulumi-secret:NAME}` inserts a secret as it is. `${pulumi-secret-json:NAME}` inserts it as a quoted string. */
const reference = /\$\{pulumi-secret(-json)?:([^}\n]*)\}/g;

export function referencedSecrets(value: Value): string[] {
  const text = typeof value === "string" ? value : JSON.stringify(value);
  if (!text.includes("${")) return [];

  return [...text.matchAll(reference)].map(([, , name = ""]) => name);
}

/** Whether a text consists of one reference. */
export function isSecretReference(text: string): boolean {
  return text.match(reference)?.[0] === text;
}

/** Replaces the references in a text, or in the strings of an object. */
export function insertSecrets(value: unknown, secrets: Readonly<Record<string, string>>): unknown {
  if (Array.isArray(value)) return value.map((element) => insertSecrets(element, secrets));
  if (isObject(value)) {
    return Object.fromEntries(Object.entries(value).map(([field, child]) => [field, insertSecrets(child, secrets)]));
  }
  if (typeof value !== "string") return value;

  return value.replace(reference, (_, asJson: string | undefined, name: string) => {
    const secret = secrets[name] ?? "";
    return asJson ? JSON.stringify(secret) : secret;
  });
}

/** Replaces the references in a text, so that its syntax can be checked without the secrets. */
export function insertPlaceholders(text: string): string {
  return insertSecrets(text, Object.fromEntries(referencedSecrets(text).map((name) => [name, "0"]))) as string;
}
