import { gunzipSync, gzipSync } from "fflate";
import { AclObject } from "../acl";
import { ConsulFile, ConsulNode, publicFile, secretFile, stableJson } from "../node";
import { restartConfig } from "../reload";
import { readScript, ScriptPath, withApi, withoutComments } from "../scripts";
import { digest, fingerprint, piecesOf } from "../secrets";
import { snapshotFiles, Snapshots } from "../snapshots/snapshots";
import { aclDir, dataMount, etcDir, leftMarker, machineLayout, scriptDir, scriptFile } from "./layout";
import { serverUnits } from "./units";

/** The cloud takes 32 KB of user data, counted before base64 (RunInstances, ModifyInstanceAttribute). */
export const userDataLimit = 32 * 1024;

export interface ServerMachine {
  readonly node: ConsulNode;
  /** Consul version to have installed, where from, and the zip's SHA-256 ("" for the mirror's SHA256SUMS). */
  readonly version: string;
  readonly downloadMirror: string;
  readonly downloadSha256: string;
  /** Id of the data disk, d-...; in the machine its serial is this without the prefix. */
  readonly diskId: string;
  readonly managementToken: string;
  readonly acl: readonly AclObject[];
  readonly snapshots?: Snapshots | undefined;
  /** Set during a migration; `servers` are the legacy servers that are still in the cluster. */
  readonly migration?: { readonly servers: readonly string[] } | undefined;
}

/** The digests give nothing away. */
export interface UserData {
  /** Secret. */
  readonly text: string;
  /** Digest of all of the text. Where it changes, Consul at least reloads. */
  readonly config: string;
  /** Digest of what Consul reads at its start alone. Where it changes, Consul restarts. */
  readonly start: string;
  /** Three characters for each file, from its path and content: tells in a preview which files change. */
  readonly files: string;
  /** Paths of the files, in the order of `files`. */
  readonly paths: readonly string[];
}

/** In base64: what the provider reads back is then what it was given. */
export function encoded({ text }: UserData): string {
  return Buffer.from(text).toString("base64");
}

/**
 * A boothook: cloud-init fetches it anew and runs it at each boot, before sysinit.target, so units do the waiting
 * (docs/facts/cloud.md). @throws Error where the text is over the cloud's limit, with its size
 */
export function renderUserData(machine: ServerMachine): UserData {
  const { node, snapshots } = machine;
  const timers = ["consul-grow.timer", ...(snapshots ? ["consul-snapshot.timer"] : [])];
  const units = ["consul.service", "consul-acl.service", ...timers];
  const files = filesOf(machine);
  const start = startDigest(machine, files);
  const head = [
    "#cloud-boothook",
    "#!/bin/sh",
    `# Consul server ${node.name}. Runs at every boot; written by Pulumi, changes made here by hand are lost.`,
  ];
  const body = [
    `start=${start}`,
    ...hookBody(
      files,
      ["scripts/api.sh", "machine/staged.sh", "machine/converge.sh"],
      [
        `lib=${scriptDir} etc=${etcDir} acl=${aclDir} consul=${machineLayout(machine.version).consul}`,
        `left_marker=${leftMarker} legacy_servers=${machine.migration?.servers.length ?? 0}`,
        `units="${units.join(" ")}"`,
        `install -d -m 0700 ${aclDir}`,
      ],
    ),
  ];
  const config = digest([...head, ...body].join("\n")).slice(0, 16);
  return {
    text: withinLimit([...head, `config=${config}`, ...body].join("\n"), node.name),
    config,
    start,
    files: files.map(({ path, content }) => fingerprint(`${path}\n${content}`, 3)).join(""),
    paths: files.map(({ path }) => path),
  };
}

/**
 * A boothook below its first lines: waits for its turn, stages the files, and goes on as the scripts.
 * @param before shell variables that the scripts need, and what makes directories that others must not read
 */
export function hookBody(
  files: readonly ConsulFile[],
  scripts: readonly ScriptPath[],
  before: readonly string[],
): string[] {
  const [secretFiles, publicFiles] = [files.filter(({ secret }) => secret), files.filter(({ secret }) => !secret)];
  return [
    "set -eu",
    "umask 077",
    "# One at a time: a boot, or a change that `pulumi up` applies.",
    "exec 9>/run/consul.lock",
    "flock -w 300 9",
    "stage=/run/consul.stage",
    "trap 'rm -rf \"$stage\"' EXIT",
    "getent passwd consul >/dev/null ||",
    `  useradd --system --user-group --home-dir ${dataMount} --no-create-home --shell /usr/sbin/nologin consul`,
    `install -d -m 0750 -o root -g consul ${etcDir}`,
    ...before,
    'rm -rf "$stage"',
    "",
    "# put PATH MODE GROUP: standard input is to become the file.",
    "put() {",
    '  mkdir -p "$stage${1%/*}"',
    '  cat >"$stage$1"',
    '  echo "$1 $2 $3" >>"$stage/list"',
    "}",
    "",
    ...secretFiles.flatMap(put),
    ...packed([...publicFiles.flatMap(put), withoutComments(scripts.map(readScript).join(""))].join("\n")),
    "",
  ];
}

export function withinLimit(text: string, whose: string): string {
  const size = Buffer.byteLength(text);
  if (size <= userDataLimit) return text;
  throw new Error(
    `the user data of ${whose} has ${size} bytes, the cloud takes ${userDataLimit} (32 KB): shorten the settings that go into it`,
  );
}

const packStart = "base64 -d <<'END_OF_PACK' | gzip -dc >\"$stage/pack\"";
const packEnd = "END_OF_PACK";

/** Packed for a shell, since not everything would fit. A library of a fixed version makes the same bytes on every Node. */
function packed(text: string): string[] {
  const base64 = Buffer.from(gzipSync(Buffer.from(text), { level: 9, mtime: 0 })).toString("base64");
  return [packStart, ...(base64.match(/.{1,120}/g) ?? []), packEnd, '. "$stage/pack"'];
}

/** User data with its pack in the clear, for people and for tests: the same to a machine. */
export function readableUserData(text: string): string {
  const [before = "", after = ""] = text.split(`${packStart}\n`);
  const [base64 = ""] = after.split(`\n${packEnd}\n`);
  if (base64 === "") return text;
  const unpacked = Buffer.from(gunzipSync(Buffer.from(base64.replace(/\n/g, ""), "base64"))).toString();
  return `${before}# In the text that the machine gets, what follows is packed.\n${unpacked}`;
}

function filesOf(machine: ServerMachine): ConsulFile[] {
  const { node, snapshots } = machine;
  return [
    ...node.files,
    scriptFile("machine/install.sh"),
    mirrorFile(machine),
    scriptFile("machine/disk.sh"),
    scriptFile("scripts/acl.sh", withApi("scripts/acl.sh")),
    secretFile("/etc/consul.management-token", "0600", `${machine.managementToken}\n`),
    ...machine.acl.map(({ file, content }) => secretFile(`${aclDir}/${file}`, "0600", content)),
    ...serverUnits(machine),
    ...(snapshots ? snapshotFiles(snapshots, node) : []),
  ];
}

/** Where install.sh finds what it is to install. Not in the unit: another mirror is no reason to restart Consul. */
export function mirrorFile(machine: Pick<ServerMachine, "downloadMirror" | "downloadSha256">): ConsulFile {
  const { downloadMirror, downloadSha256 } = machine;
  return publicFile(`${scriptDir}/mirror`, "0644", `${[downloadMirror, downloadSha256].filter(Boolean).join(" ")}\n`);
}

function put(file: ConsulFile): string[] {
  const group = file.path.startsWith(`${etcDir}/`) ? "consul" : "root";
  const end = "END_OF_FILE";
  if (file.content.split("\n").includes(end)) throw new Error(`${file.path} has a line ${end}`);
  const content = file.content.endsWith("\n") ? file.content : `${file.content}\n`;
  return [`put ${file.path} ${file.mode} ${group} <<'${end}'`, `${content}${end}`];
}

/** Digest of the unit, which names the version, and of what of the configuration takes a restart. */
function startDigest(machine: ServerMachine, files: readonly ConsulFile[]): string {
  const content = (name: string) => files.find(({ path }) => path.endsWith(`/${name}`))?.content ?? "";
  const config = restartConfig(JSON.parse(content("consul.json")) as Record<string, unknown>);
  // Certificates, keys and the agent's token are reloaded; gossip keys are changed by the keyring's API.
  return digest(stableJson([content("consul.service"), config, machine.managementToken])).slice(0, 16);
}

/** Names of the files that are new or changed. @param before `files` of the user data before */
export function changedFiles(before: string, { files, paths }: Pick<UserData, "files" | "paths">): string[] {
  const known = new Set(piecesOf(before, 3));
  return piecesOf(files, 3).flatMap((print, i) => (known.has(print) ? [] : [(paths[i] ?? "").replace(/^.*\//, "")]));
}
