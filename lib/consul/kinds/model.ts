// The basic types of contents. An item is a KV key, config entry, prepared query or external service; an object is any
// item but a key. A declared item comes from a stack's folders or settings, and a live item from Consul.

import { isUtf8 } from "buffer";
import { hash } from "crypto";

export type Json = Readonly<Record<string, unknown>>;

/** The value of a key: text, or base64 if it is not UTF-8. */
export type KeyValue = string | { readonly base64: string };

/** A key's value, or an object in the form that Consul's API accepts. */
export type Value = KeyValue | Json;

/** The directory of each kind of item in a contents folder. */
export const directories = { keys: "kv", entries: "entries", queries: "queries", services: "services" } as const;
export type Kind = keyof typeof directories;
export const kinds = Object.keys(directories) as Kind[];

/** Identifies a key, config entry (`kind/name`), prepared query or external service (`node/service ID`). */
export interface ItemRef {
  readonly kind: Kind;
  readonly name: string;
}

export interface Item extends ItemRef {
  readonly value: Value;
}

/** An item as read from a folder. */
export interface FileItem extends Item {
  /** Relative to the folder, with slashes. */
  readonly file: string;
  /** Whether the value refers to a Pulumi secret. */
  readonly secret: boolean;
}

/** An item that a stack declares. */
export interface DeclaredItem extends Item {
  /** The ID of its folder. */
  readonly folder: string;
  /** Its file, relative to the folder. Undefined for consul:secretKeys. */
  readonly file?: string | undefined;
  /** Whether its value is, or refers to, a Pulumi secret. */
  readonly secret: boolean;
  /** The fields of a key's file into which secrets were inserted. */
  readonly secretFields?: readonly string[] | undefined;
}

/** An item as Consul returned it. */
export interface LiveItem extends Item {
  /** The ModifyIndex of a key or config entry, for check-and-set. */
  readonly index?: number;
  /** A key's flags in decimal: 64 bits do not fit a number. */
  readonly flags?: string;
  /** The session that holds a key, or that a prepared query expires with. */
  readonly session?: string | undefined;
  readonly queryId?: string;
}

/** The name that users see and type, such as kv/config/orders/limit. */
export function pathOf({ kind, name }: ItemRef): string {
  return `${directories[kind]}/${name}`;
}

/** Equal for two items that Consul stores in the same place. Only key names are case-sensitive. */
export function idOf(item: ItemRef): string {
  return item.kind === "keys" ? pathOf(item) : pathOf(item).toLowerCase();
}

export function indexById<T extends ItemRef>(items: readonly T[]): Map<string, T> {
  return new Map(items.map((item) => [idOf(item), item]));
}

export function compareItems(a: ItemRef, b: ItemRef): number {
  return kinds.indexOf(a.kind) - kinds.indexOf(b.kind) || Number(a.name > b.name) - Number(a.name < b.name);
}

/** Splits at the first slash. The second part is empty if there is none. */
export function splitName(name: string): [string, string] {
  const [first = "", ...rest] = name.split("/");
  return [first, rest.join("/")];
}

export function bytesOf(value: Value): Buffer {
  return typeof value === "string" ? Buffer.from(value) : Buffer.from(value.base64 as string, "base64");
}

export function toKeyValue(bytes: Buffer): KeyValue {
  return isUtf8(bytes) ? bytes.toString() : { base64: bytes.toString("base64") };
}

export function isObject(value: unknown): value is Json {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

export function omit(object: Json, ...fields: readonly string[]): Json {
  return Object.fromEntries(Object.entries(object).filter(([field]) => !fields.includes(field)));
}

/** JSON with sorted fields. */
export function canonicalJson(value: unknown, indent = 0): string {
  const sortFields = (_: string, field: unknown): unknown =>
    isObject(field) ? Object.fromEntries(Object.entries(field).sort(([a], [b]) => (a < b ? -1 : 1))) : field;
  // A replacer makes JSON.stringify several times slower.
  return JSON.stringify(value, containsObject(value) ? sortFields : undefined, indent);
}

function containsObject(value: unknown): boolean {
  return Array.isArray(value) ? value.some(containsObject) : isObject(value);
}

/** 96 bits of SHA-256: thousands of these pass through Cloud Assistant. */
export function digestOf(value: unknown): string {
  return hash("sha256", canonicalJson(value), "base64url").slice(0, 16);
}
