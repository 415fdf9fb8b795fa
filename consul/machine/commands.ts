import { createCipheriv, createDecipheriv, pbkdf2Sync, randomBytes } from "crypto";
import { accessorId, AclObject, owners } from "../acl";
import { digests, GossipKeys, keyringText } from "../gossip";
import { passes, Sample, sampleOf, View } from "../quorum";
import { ScriptPath, withApi } from "../scripts";
import { aclDir } from "./layout";

/** A script that a server runs as root. Its arguments hold no secret: the cloud keeps each command for weeks. */
export interface Call {
  readonly script: ScriptPath;
  readonly args: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** Secret files by name, for a directory whose name becomes the last argument. */
  readonly files?: Readonly<Record<string, string>>;
  /** Seals the files on their way to machines. Without it they go to servers in pods alone. */
  readonly managementToken?: string;
}

/** Calls are made one after the other, until one fails. */
export type Command = readonly Call[];

export function askQuorum(looks: number = passes.samples): Command {
  return [{ script: "machine/quorum.sh", args: [String(looks), String(passes.seconds)] }];
}

/** Installs a version beside the one that runs, before anything points to the new one: it may not be there to fetch. */
export function install(version: string, mirror: string, sha256: string): Command {
  return [{ script: "machine/install.sh", args: [version, mirror, ...(sha256 === "" ? [] : [sha256])] }];
}

export type Applied = "reloaded" | "restarted" | "unchanged" | "restart needed";

/** Seconds for which the metadata service may hand out older user data than what was stored. */
const staleSeconds = 120;

export function applyUserData(config: string, how: "reload" | "restart"): Command {
  return [{ script: "machine/apply.sh", args: [config, how, String(staleSeconds)] }];
}

export function readApplied(output: string): Applied {
  const last = output.trim().split("\n").at(-1) ?? "";
  if (["reloaded", "restarted", "unchanged", "restart needed"].includes(last)) return last as Applied;
  throw new Error(`apply.sh printed ${JSON.stringify(output.slice(-200))}`);
}

export function useGossipKeys(keys: GossipKeys, managementToken: string): Command {
  return [{ script: "scripts/keyring.sh", args: ["use"], files: { keyring: keyringText(keys) }, managementToken }];
}

export function removeOtherKeys(keys: GossipKeys): Command {
  return [{ script: "scripts/keyring.sh", args: ["only", digests(keys)] }];
}

/** Revokes agents' tokens but those in the files that user data left on the machine. */
export const revokeTokens: Command = [
  { script: "scripts/acl.sh", args: [aclDir], environment: { ACL_OWNER: owners.agents } },
];

/** Puts an owner's policies and tokens in place, and revokes those that are not wanted any more; for servers in pods. */
export function putAcl(owner: string, objects: readonly AclObject[]): Command {
  const files = Object.fromEntries(objects.map(({ file, content }) => [file, content]));
  return [{ script: "scripts/acl.sh", args: [], environment: { ACL_OWNER: owner }, files }];
}

/** Asks whether members know other gossip keys than these, or agents have other tokens than this one: a word for each. */
export function unwanted(keys: GossipKeys, agentToken: string): Command {
  return [{ script: "scripts/unwanted.sh", args: [owners.agents, accessorId(agentToken), digests(keys)] }];
}

export const certificateDates: Command = [{ script: "machine/certificate.sh", args: ["dates"] }];
export const podCertificateDates: Command = [{ script: "pod/certificate.sh", args: [] }];

/** In seconds since 1970. */
export interface CertificateDates {
  readonly from: number;
  readonly until: number;
  /** By the server's own clock. */
  readonly now: number;
}

/** Undefined where certificate.sh printed nothing, as for machines that are not there. */
export function readDates(output: string): CertificateDates | undefined {
  const seconds = (name: string) => Date.parse(new RegExp(`${name}=(.*)`).exec(output)?.[1] ?? "") / 1000;
  const [from, until, now] = [seconds("notBefore"), seconds("notAfter"), Number(output.trim().split("\n").at(-1))];
  return from && until && now ? { from, until, now } : undefined;
}

/** @param pem certificate and key */
export function renewCertificate(pem: string, managementToken: string): Command {
  return [{ script: "machine/certificate.sh", args: ["renew"], files: { pem }, managementToken }];
}

export function readView(output: string): View {
  try {
    const lines = output.trim().split("\n");
    return { samples: lines.map((line) => sampleOf(JSON.parse(line) as Sample)) };
  } catch {
    return { problem: `it printed ${JSON.stringify(output.slice(0, 200))}` };
  }
}

const end = "END_OF_SCRIPT";

const head = ["#!/bin/sh", "set -eu"];
const machine = "export CONSUL_HTTP_ADDR=http://127.0.0.1:8500 CONSUL_HTTP_TOKEN_FILE=/etc/consul.management-token";

/** A command as text for a shell of a server's machine. Its files are sealed. */
export function commandText(command: Command): string {
  return [...head, machine, ...command.flatMap((call) => callText(call, true)), ""].join("\n");
}

/** A command as text for a shell whose environment says already where Consul and its token are, as in a pod. Secret. */
export function plainCommandText(command: Command): string {
  return [...head, ...command.flatMap((call) => callText(call, false)), ""].join("\n");
}

/** Every image that can check certificates has openssl. */
const unseals = 'openssl enc -d -aes-256-cbc -pbkdf2 -md sha256 -base64 -A -pass "file:$CONSUL_HTTP_TOKEN_FILE"';

function callText({ script, args, environment = {}, files, managementToken }: Call, seals: boolean): string[] {
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${quoted(value)} `);
  const words = [...args.map(quoted), ...(files ? ['"$secrets"'] : [])];
  const run = `${variables.join("")}sh -s -- ${words.join(" ")} <<'${end}'\n${withApi(script)}${end}`;
  if (files === undefined) return [run];
  if (seals && managementToken === undefined) throw new Error(`${script}: the cloud would keep these files`);
  const token = seals ? managementToken : undefined;
  const secrets = Object.entries(files).flatMap(([name, text]) => [
    `${token === undefined ? "cat" : unseals} <<'${end}' >"$secrets"/${quoted(name)}`,
    token === undefined ? text.trimEnd() : seal(text, token),
    end,
  ]);
  return ["umask 077", "secrets=$(mktemp -d)", `trap 'rm -rf "$secrets"' EXIT`, ...secrets, run];
}

export function quoted(word: string): string {
  return `'${word.replaceAll("'", `'\\''`)}'`;
}

/** Encrypts as `openssl enc -aes-256-cbc -pbkdf2 -md sha256 -base64 -A` does, with the passphrase's first line. */
export function seal(content: string | Buffer, passphrase: string): string {
  const salt = randomBytes(8);
  const cipher = createCipheriv("aes-256-cbc", ...derived(passphrase, salt));
  return Buffer.concat([Buffer.from("Salted__"), salt, cipher.update(content), cipher.final()]).toString("base64");
}

export function unseal(sealed: string, passphrase: string): Buffer {
  const bytes = Buffer.from(sealed, "base64");
  const decipher = createDecipheriv("aes-256-cbc", ...derived(passphrase, bytes.subarray(8, 16)));
  return Buffer.concat([decipher.update(bytes.subarray(16)), decipher.final()]);
}

function derived(passphrase: string, salt: Buffer): [key: Buffer, iv: Buffer] {
  const both = pbkdf2Sync(passphrase, salt, 10_000, 48, "sha256");
  return [both.subarray(0, 32), both.subarray(32)];
}
