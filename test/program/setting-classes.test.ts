// Walks the settings schema, so that no setting can be added without a decision on what changing it may delete.
import { deepEqual, ok } from "assert/strict";
import { existsSync } from "fs";
import { join } from "path";
import { isDeepStrictEqual } from "util";
import { FixtureRun, runFixture } from "../../cli/offline/fixtures";
import { RegisteredResource } from "../../cli/offline/resource-recorder";
import { programDir } from "../../cli/project/paths";
import { stackConfig } from "../../cli/project/stack-file";
import { selectClusterState } from "../../lib/state/cluster-state";
import {
  listConflicts,
  listRecordEntries,
  mergeRecordWithState,
} from "../../components/guards/record/deployment-record";
import { listSettings, Setting } from "../../settings/json-schema";
import { readSettings } from "../../settings/loading/load";
import { jsonSchema, PlainSettings } from "../../settings/schema";
import { listDeletedObjects } from "../support/program/deleted-objects";
import { runCommittedStack } from "../support/program/committed-run";
import { applyToJson, Change } from "../support/program/setting-changes";
import { guardedChanges, guardedElsewhere, listSafeChanges, SafeChanges } from "../support/program/setting-classes";

/**
 * The resources that hold data, and the inputs whose change replaces them. From the providers' sources
 * (docs/contributing/assumptions/cloud.md and pulumi.md). The provider does not delete a bucket that has objects.
 */
const replacingInputs: Readonly<Record<string, readonly string[]>> = {
  Instance: ["availabilityZone", "systemDiskCategory", "systemDiskEncrypted", "dataDisks"],
  EcsDisk: ["zoneId", "encrypted", "kmsKeyId", "snapshotId"],
  SecurityGroup: ["vpcId"],
  Namespace: [],
  StatefulSet: ["spec.selector", "spec.serviceName", "spec.podManagementPolicy", "spec.revisionHistoryLimit"],
  PersistentVolume: ["spec.nfs"],
  PersistentVolumeClaim: ["spec.accessModes", "spec.selector", "spec.storageClassName", "spec.volumeName"],
};

/** Reads a path such as `servers.nodes[].zone`. A list without such values counts as undefined. */
function readPath(value: unknown, path: string): unknown {
  const [list = "", ...rest] = path.split("[].");
  const found = list.split(".").reduce((all, key) => (all as Record<string, unknown> | undefined)?.[key], value);
  if (rest.length === 0) return found;

  const values = ((found ?? []) as unknown[]).map((item) => readPath(item, rest.join("[].")));
  return values.some((item) => item !== undefined) ? values : undefined;
}

function listLostResources(before: FixtureRun, after: FixtureRun): string[] {
  function isLost({ urn, type, inputs }: RegisteredResource): boolean {
    const paths = replacingInputs[type.replace(/.*:/, "")];
    if (paths === undefined) return false;

    const next = after.resources.find((resource) => resource.urn === urn);
    const differs = (path: string) => !isDeepStrictEqual(readPath(inputs, path), readPath(next?.inputs, path));
    return next === undefined || ["metadata.name", "metadata.namespace", ...paths].some(differs);
  }
  return before.resources.filter(isLost).map(({ name }) => name);
}

const committed = new Map<string, Record<string, string>>();

function configure(stack: string, ...changes: readonly Change[]): Record<string, string> {
  if (!committed.has(stack)) committed.set(stack, stackConfig(stack));

  const config = { ...committed.get(stack) };
  for (const change of changes) applyToJson(config, change);
  return config;
}

const parse = (config: Record<string, string>): PlainSettings => readSettings(config, "consul");
const formatSetting = ({ key, platform }: Setting): string => (platform ? `${key} (${platform})` : key);

/** What has to change together with a setting of a list's item. */
const companions: Readonly<Record<string, Change>> = {
  "apps[].revokedGeneration": { "apps.0.tokenGeneration": 2 },
  "logins.namespaces[].preset": { "logins.namespaces.0.services": ["a"] },
};

/** Returns the change of one setting, or else of the smallest valid block around it. A list changes its first item. */
function isolate({ stack, base = {}, change }: SafeChanges, key: string): Change {
  const target = parse(configure(stack, base, change));

  for (const steps = key.replaceAll("[]", ".0").split("."); steps.length > 0; steps.pop()) {
    const single = { [steps.join(".")]: readPath(target, steps.join(".")), ...companions[key] };
    try {
      parse(configure(stack, base, single));
      return single;
    } catch {
      continue;
    }
  }
  return change;
}

const monitoringObjects = /consul-monitoring-|consul-metrics$/;

/** The Kubernetes objects that a setting may delete. Most are turned off, or move to another name or namespace. */
const allowedDeletions: Readonly<Record<string, RegExp>> = {
  "apps[].name": /-orders$/,
  "apps[].namespace": /-orders$|consul-controller-shop/,
  "logins.namespaces[].namespace": /-web(-binding)?$/,
  "dns.configMap": /^ConfigMapPatch /,
  "dns.configMapNamespace": /^ConfigMapPatch /,
  "monitoring.dashboard": monitoringObjects,
  "monitoring.namespace": monitoringObjects,
  "monitoring.rules": monitoringObjects,
  "monitoring.scrape": monitoringObjects,
  "tokens.agentGeneration": /^Secret consul-login-reviewer-token$/,
  // These are away for a moment.
  "certificates.caAlsoTrusted": /^ConfigMap consul-monitoring-ca$/,
  "dns.clusterIp": /^Service consul-dns-service$/,
};

describe("changing a setting of a deployed stack", () => {
  const settings = listSettings(jsonSchema());
  const safeChanges = listSafeChanges();

  function listChanged(stack: string, base: Change, change: Change): Setting[] {
    const [before, after] = [parse(configure(stack, base)), parse(configure(stack, base, change))];

    return settings.filter(({ key, platform }) => {
      const platformKey = key.replace(/\..*/, ".platform");
      const applies = platform === undefined || [before, after].every((all) => readPath(all, platformKey) === platform);
      return applies && !isDeepStrictEqual(readPath(before, key), readPath(after, key));
    });
  }

  it("is classified as safe or guarded, for every setting in the schema", () => {
    const safe = Object.values(safeChanges).flatMap(({ stack, base = {}, change }) => listChanged(stack, base, change));
    // A change that replaces a whole block says nothing about each setting in it.
    const guarded = Object.entries(guardedChanges).flatMap(([stack, cases]) =>
      cases.flatMap(([change]) => {
        const named = Object.keys(change).map((path) => path.replace(/\.\d+\./, "[]."));
        return listChanged(stack, {}, change).filter(({ key }) => named.includes(key));
      }),
    );

    const classified = new Set([...safe, ...guarded]);
    const missing = settings.filter((setting) => !classified.has(setting) && !(setting.key in guardedElsewhere));
    deepEqual(
      missing.map(formatSetting),
      [],
      `add to test/support/program/setting-classes.ts: ${missing.map(formatSetting).join(", ")}`,
    );

    for (const [key, test] of Object.entries(guardedElsewhere)) {
      ok(settings.some((setting) => setting.key === key) && existsSync(join(programDir, test)), key);
    }
  });

  for (const [name, { stack, base, change }] of Object.entries(safeChanges)) {
    it(`loses no data if it is classified as safe: ${name}`, async () => {
      const run = (...changes: Change[]) => runFixture(stack, undefined, undefined, configure(stack, ...changes));
      const before = await (base ? run(base) : runCommittedStack(stack));

      deepEqual(listLostResources(before, await run(base ?? {}, change)), []);
    });
  }

  for (const [name, changes] of Object.entries(safeChanges).filter(([, { stack }]) => stack !== "local")) {
    it(`deletes no Kubernetes object that it does not turn off: ${name}`, async function () {
      this.timeout("20m");
      const { stack, base = {}, change } = changes;
      const run = (single: Change) => runFixture(stack, undefined, undefined, configure(stack, base, single));
      const before = await run({});

      const unexpected: Record<string, string[]> = {};
      for (const { key } of listChanged(stack, base, change)) {
        const deleted = await listDeletedObjects(before, await run(isolate(changes, key)));
        const others = deleted.filter((object) => !allowedDeletions[key]?.test(object));
        if (others.length > 0) unexpected[key] = others;
      }
      deepEqual(unexpected, {});
    });
  }

  it("is found to lose data if it does", async () => {
    const after = await runFixture("dev", (config) => applyToJson(config, { "servers.storage.class": "other" }));

    deepEqual(listLostResources(await runCommittedStack("dev"), after).sort(), [
      "consul-server-data-consul-server-0",
      "consul-server-data-consul-server-1",
      "consul-server-data-consul-server-2",
      "consul-snapshots-volume",
    ]);
  });

  for (const stack of ["prod", "dev"]) {
    it(`is compared with the same facts if ${stack} has no record, as before 0.3.0`, async () => {
      const { resources } = await runCommittedStack(stack);
      const deployed = parse(stackConfig(stack));
      const vpc = deployed.servers?.platform === "ecs" ? deployed.servers.vpcId : undefined;
      const stored = resources.map((resource) => ({ ...resource, parent: resource.options.parent }));
      const fromState = mergeRecordWithState([], selectClusterState(stored, "consul"));

      deepEqual(
        listRecordEntries(deployed, vpc).filter((entry) => !fromState.includes(entry)),
        [],
      );
      deepEqual(listConflicts(fromState, deployed, vpc), []);
    });
  }
});
