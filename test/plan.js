// Which test file runs when, and what it needs. Plain JavaScript, because test/run.js loads it.
"use strict";
const { readdirSync } = require("fs");
const { join } = require("path");

/**
 * Each tier includes the ones before it. docs/contributing/development.md has their budgets.
 *
 * - `test` runs in `npm test`, with nothing to compile that takes long except Consul
 * - `ci` runs in `.ci/run`
 * - `full` runs in `.ci/run --full`, and in a suite that is started without `--core`
 *
 * @typedef {"test" | "ci" | "full"} Tier
 *
 * @typedef {object} Entry
 * @property {Tier} tier
 * @property {readonly string[]} [needs] what to prepare before any test starts; see support/runner/prepare-tools.ts
 * @property {readonly string[]} [fullNeeds] what only its tests of the full run need
 * @property {boolean} [alone] no other file runs meanwhile, because this one reports durations or fills the CPU
 * @property {boolean} [optional] it may skip all of its tests even in CI
 */

/**
 * The entry of every file that the table does not list, by folder. A listed file also has its folder's needs.
 * @type {Readonly<Record<string, Entry>>}
 */
const defaults = {
  local: { tier: "ci" },
  program: { tier: "test" },
  unit: { tier: "test" },
  system: { tier: "ci" },
  engine: { tier: "ci", needs: ["pulumi"] },
  e2e: { tier: "ci", needs: ["coredns", "pulumi", "nodes", "node-app"] },
};

/**
 * Files start in this order, before the unlisted ones. Keep the longest of each tier first, so that they do not finish
 * last. A file can also leave single tests to the full run, with support/runner/scope.ts.
 * @type {Readonly<Record<string, Entry>>}
 */
const table = {
  "e2e/two-stacks": { tier: "ci", fullNeeds: ["helm"] },
  "e2e/first-deployment": { tier: "ci", needs: ["crane"] },
  "e2e/day-two": { tier: "full" },
  "e2e/server-pods": { tier: "full" },
  "e2e/runbooks": { tier: "full" },
  "e2e/upgrade": { tier: "full" },
  "e2e/dev-stack": { tier: "ci" },
  "e2e/existing-servers": { tier: "ci" },

  "system/agent-rollout-large": { tier: "full", needs: ["kubernetes"], alone: true },
  "system/machine-day-two": { tier: "full", needs: ["machines", "pulumi"] },
  "system/alert-timelines": { tier: "full", needs: ["packaged-promtool"] },
  "system/machine-monitoring": { tier: "full", needs: ["machines"] },
  "system/machine-changes": { tier: "ci", needs: ["machines"] },
  "system/machines": { tier: "ci", needs: ["machines"] },
  "system/machine-restore": { tier: "full", needs: ["machines"] },
  "system/quorum-lost": { tier: "full", needs: ["machines", "pulumi"] },
  "system/machine-rollback": { tier: "full", needs: ["machines"] },
  "system/machine-snapshots": { tier: "full", needs: ["machines"] },
  "system/package": { tier: "ci", needs: ["node-24", "pulumi"] },
  "system/machine-agent": { tier: "ci", needs: ["machines"] },
  "program/user-data-size": { tier: "ci" },
  "system/node-cache": { tier: "ci", needs: ["nodes"] },
  "system/node-cache-rules": { tier: "ci", needs: ["nodes"] },
  "system/manifests": { tier: "ci", needs: ["kubernetes"] },
  "system/agent-rollout": { tier: "ci", needs: ["kubernetes"] },
  "system/controller": { tier: "ci", needs: ["kubernetes", "node-24"] },
  "system/clients": {
    tier: "full",
    needs: [
      "nodes",
      "coredns",
      "traefik",
      "prometheus-2.34",
      "haproxy",
      "postgres",
      "dubbo",
      "micronaut",
      "spring-gateway",
      "patroni",
    ],
  },
  "system/example-kustomize": { tier: "ci", needs: ["kubernetes", "kubectl", "helm"] },
  "system/doctor-kubernetes": { tier: "ci", needs: ["kubernetes"] },
  "system/injection": { tier: "ci", needs: ["kubernetes"] },
  "system/site": { tier: "full", needs: ["chromium"] },
  "system/kube-servers": { tier: "full", needs: ["kubernetes"] },
  "system/machine-mirror": { tier: "full", needs: ["machines"] },
  // It needs a newer Consul than the one that can be built from source.
  "system/logins": { tier: "ci", optional: true },
  "system/example-go": { tier: "full" },

  "local/matrix": { tier: "full", needs: ["porcupine", "consul-previous"], alone: true },
  "local/lost-disks": { tier: "full" },
  "local/migration": { tier: "full" },
  "local/migration-cas": { tier: "full" },
  "local/migration-five": { tier: "full", needs: ["consul-previous"] },
  "local/migration-docker": { tier: "full" },
  "local/operations-expired": { tier: "full" },
  "local/operations-gossip": { tier: "full" },
  "local/operations-ca": { tier: "full" },
  "local/faults": { tier: "full" },
  "local/contents-model": { tier: "full" },
  "local/gossip": { tier: "full" },
  "local/interrupt": { tier: "full" },
  "local/monitoring": { tier: "ci", needs: ["packaged-promtool"] },
  "local/operations-version": { tier: "full", needs: ["consul-previous"] },
  "local/ci-maintain": { tier: "full" },
  "local/schedule": { tier: "ci" },
  "local/tour": { tier: "full" },
  "local/tutorial": { tier: "full", needs: ["dig"] },
  "local/operations-move": { tier: "full" },
  "local/verify-snapshots": { tier: "full" },
  "local/restore": { tier: "full" },
  "local/region-drill": { tier: "full" },
  "local/spring-app": { tier: "full", needs: ["spring-app", "spring-stock", "nodes"] },
  "local/spring-discovery": {
    tier: "full",
    needs: ["spring-stock", "spring-stock-5.1", "spring-stock-4.3", "spring-stock-2.2"],
  },
  "local/spring-settings": {
    tier: "full",
    needs: ["spring-stock", "spring-stock-5.1", "spring-stock-4.3", "spring-stock-3.1", "spring-stock-2.2"],
  },
  "local/node-app": { tier: "full", needs: ["node-app"] },
  "local/go-app": { tier: "full", needs: ["go-app"] },
  "local/python-app": { tier: "full", needs: ["python-app"] },
  "local/consul-template": { tier: "full", needs: ["consul-template", "nginx"] },
  "local/contents-examples": { tier: "full", needs: ["consul-template", "consul-fields", "spring-app"] },
  "local/dns-many": { tier: "full", needs: ["coredns"] },
  "local/mirror-image": { tier: "full", needs: ["crane"] },
  "local/html-report": { tier: "full", needs: ["chromium"], alone: true },

  "local/contents-command": { tier: "ci" },
  "local/operations-model": { tier: "ci" },
  "local/migration-tls": { tier: "ci" },
  "local/recover": { tier: "ci" },
  "local/alerts": { tier: "ci" },
  "unit/lib/alerts/model": { tier: "ci" },
  "unit/lib/controller/runtime/controller": { tier: "ci" },
  "local/operation-lock": { tier: "ci" },
  "local/rotate-revert": { tier: "ci" },
  "local/snapshot-command": { tier: "ci" },
  "local/snapshot-restore": { tier: "ci", needs: ["consul-1.7"] },
  "local/restore-model": { tier: "ci" },
  "local/standby": { tier: "ci" },
  "local/server": { tier: "ci", needs: ["pulumi"] },
  "local/exec": { tier: "ci" },
  "local/peering": { tier: "ci", needs: ["pulumi"], fullNeeds: ["spring-app"] },
  "local/rotate": { tier: "ci" },
  "local/adopt-blockers": { tier: "ci" },
  "local/adopt-environment": { tier: "ci" },
  "local/migration-snapshot": { tier: "ci", needs: ["consul-1.7"] },
  "local/migration-audit": { tier: "ci" },
  "local/example": { tier: "ci" },
  "local/docker-register": { tier: "ci" },
  "local/pod-hook": { tier: "ci", needs: ["busybox"] },
  "local/login-app": { tier: "ci" },
  "local/watchdog": { tier: "ci" },
  "local/revoked-tokens": { tier: "ci" },
  "local/access": { tier: "ci" },
  "local/contents": { tier: "ci" },
  "local/start": { tier: "ci" },
  "program/process": { tier: "ci" },
  "local/without-token": { tier: "ci" },
  "local/agent-start": { tier: "ci" },
  "local/debug": { tier: "ci" },
  "local/example-languages": { tier: "ci" },
  "local/status": { tier: "ci" },
  "local/operations-tokens": { tier: "ci" },
  "program/released": { tier: "ci" },
  "program/policy-features": { tier: "ci" },
  "program/preview": { tier: "ci" },
  "program/user-folders": { tier: "ci" },
  "program/effects": { tier: "ci" },
  "program/reverted-stack-file": { tier: "ci" },
  "program/example-typescript": { tier: "ci" },
  "program/library": { tier: "ci" },
  "program/turn-off": { tier: "ci" },
  "program/replica": { tier: "ci" },
  "program/pictures": { tier: "ci" },
  "program/setting-classes": { tier: "ci" },
  "program/policy-pack": { tier: "ci" },
  "local/compose": { tier: "ci", needs: ["docker-compose"] },
  "local/stub-domain": { tier: "ci", needs: ["coredns"] },
  "local/dns": { tier: "ci", needs: ["coredns"] },

  "local/cluster": { tier: "test" },
  "local/commands": { tier: "test" },
  "local/linearizability": { tier: "test", needs: ["porcupine"] },
  "local/workflows": { tier: "test", needs: ["actionlint"] },

  "engine/contents": { tier: "ci" },
  "engine/ecs-servers": { tier: "ci" },
  "engine/operation-lock": { tier: "ci" },
  "engine/kubernetes-guards": { tier: "ci", needs: ["kubernetes"] },
  "engine/failures": { tier: "ci", needs: ["kubernetes", "pulumi-sdk"] },
  "engine/upgrade": { tier: "ci" },
  "engine/kubernetes-provider": { tier: "full", needs: ["kubernetes", "kubectl", "kubernetes-provider"] },
  "engine/setting-changes": { tier: "full" },
  "engine/schedule": { tier: "full" },
  "engine/lost-server": { tier: "full" },
  "engine/peers": { tier: "full" },
  "engine/quorum-lost": { tier: "full" },
  "engine/rotate": { tier: "ci" },
  "engine/server": { tier: "ci" },
  "engine/token-leaked": { tier: "full" },
  "engine/restore-runbooks": { tier: "full" },
  "engine/runbooks": { tier: "full" },
  "engine/app-tokens": { tier: "full" },
  "engine/library": { tier: "full" },
  "engine/replica": { tier: "full" },
  "engine/contents-agents": { tier: "full" },
  "engine/two-stacks": { tier: "full" },
  "engine/cluster": { tier: "full", needs: ["kubernetes", "kubectl", "kubernetes-provider"] },
  // It needs the language hosts of a Pulumi release.
  "engine/plugin": { tier: "full", optional: true },
};

/**
 * @typedef {object} TestFile
 * @property {string} name such as `local/restore`
 * @property {string} path relative to the repository
 * @property {string} folder
 * @property {Tier} tier
 * @property {readonly string[]} needs
 * @property {boolean} alone
 * @property {boolean} optional
 */

/**
 * @param {"core" | "full"} scope decides what the files need
 * @returns {TestFile[]} every test file, in the order in which they start
 */
function listTestFiles(scope = "full") {
  const files = Object.entries(defaults).flatMap(([folder, folderDefaults]) =>
    listTestNames(folder).map((name) => {
      const { tier, alone = false, optional = false } = { ...folderDefaults, ...table[name] };
      const needs = [...(folderDefaults.needs ?? []), ...(table[name]?.needs ?? [])];
      if (scope === "full") needs.push(...(table[name]?.fullNeeds ?? []));
      return { name, path: `test/${name}.test.ts`, folder, tier, needs, alone, optional };
    }),
  );

  const listed = Object.keys(table);
  const rank = ({ name }) => (listed.includes(name) ? listed.indexOf(name) : listed.length);
  return files.sort((a, b) => rank(a) - rank(b));
}

function listTestNames(folder) {
  return readdirSync(join(__dirname, folder), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".test.ts"))
    .map((file) => `${folder}/${file.replace(/\.test\.ts$/, "")}`)
    .sort();
}

/** @returns {string} the suite that runs a file. The slow files of `npm test`'s folders run with the system suite. */
function getSuite({ folder, tier }) {
  if (tier === "test") return "test";
  return folder === "engine" || folder === "e2e" ? folder : "system";
}

/**
 * @param {readonly string[]} selectors suites (`test`, `system`, `engine`, `e2e`), and names or paths of files
 * @param {"core" | "full"} scope which files of a suite to select
 * @returns {TestFile[]}
 * @throws if a selector matches no file
 */
function selectFiles(selectors, scope) {
  const files = listTestFiles(scope);
  const isInScope = (file) => scope === "full" || file.tier !== "full";
  const matches = (file, selector) =>
    selector === getSuite(file) ? isInScope(file) : [file.name, file.path].includes(selector);

  const unknown = selectors.find((selector) => !files.some((file) => matches(file, selector)));
  if (unknown !== undefined) throw new Error(`${unknown} is neither a suite nor a test file`);
  return files.filter((file) => selectors.some((selector) => matches(file, selector)));
}

/**
 * @param {string | undefined} path the absolute path of a test file
 * @returns {boolean}
 */
function isOptional(path) {
  return listTestFiles().some((file) => file.optional && join(__dirname, "..", file.path) === path);
}

module.exports = { isOptional, selectFiles, table };
