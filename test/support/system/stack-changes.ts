// Changes and reverts the settings of an `EcsStack`, as an operator does: an edit of the stack file, and a plain update.

import { deepEqual } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { parseDocument } from "yaml";
import { serverPlacements } from "../e2e/cluster";
import { EcsStack } from "./ecs-stack";
import { Machine } from "./machine";
import { checkThreeHealthyVoters } from "./prod-servers";

/** Values by the path of their setting, such as `servers.nodes.0.address`. Undefined removes one. */
export type Change = Readonly<Record<string, unknown>>;

/** What an update does to a server. A reload and no change at all look the same here. */
export type Effect = "keeps running" | "restarts Consul" | "boots";

/** @returns a function that restores the stack file */
export function editSettings({ project }: EcsStack, change: Change): () => void {
  const original = readFileSync(project.stackFile, "utf8");
  const document = parseDocument(original);

  for (const [path, value] of Object.entries(change)) {
    const [block = "", ...keys] = path.split(".");
    const fullPath = ["config", `consul:${block}`, ...keys];
    if (value === undefined) document.deleteIn(fullPath);
    else document.setIn(fullPath, value);
  }

  writeFileSync(project.stackFile, document.toString());
  return () => writeFileSync(project.stackFile, original);
}

export function listMachines(stack: EcsStack): Machine[] {
  return serverPlacements.map(({ name }) => stack.getMachine(name));
}

/** Runs an update that must succeed. @returns its effect on each server */
export async function applySettings(stack: EcsStack): Promise<Effect[]> {
  const before = await Promise.all(listMachines(stack).map(readInvocations));
  await stack.project.expectSuccess(stack.project.up);
  const after = await Promise.all(listMachines(stack).map(readInvocations));

  return after.map(({ boot, consul }, index) => {
    if (boot !== before[index]?.boot) return "boots";
    return consul === before[index].consul ? "keeps running" : "restarts Consul";
  });
}

/** Asserts that there are three healthy voters, that each runs what is on its disk, and that a preview is empty. */
export async function assertSettled(stack: EcsStack): Promise<void> {
  for (const machine of listMachines(stack)) {
    await machine.waitUntil(checkThreeHealthyVoters, 30);
    await machine.run("cmp /run/consul.runs /usr/local/lib/consul/wanted");
  }
  await stack.project.expectSuccess("pulumi preview -s prod --expect-no-changes");
}

export function assertOnAll(effects: readonly Effect[], expected: Effect): void {
  deepEqual(effects, [expected, expected, expected]);
}

async function readInvocations(machine: Machine): Promise<{ boot: string; consul: string }> {
  const read = (unit: string) => machine.run(`systemctl show --value -p InvocationID ${unit}`);
  return { boot: await read("sysinit.target"), consul: await read("consul.service") };
}
