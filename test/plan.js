// Which test file runs when, and what it needs. Plain JavaScript, because test/run.js loads it.
"use strict";
const { readdirSync } = require("fs");
const { join } = require("path");

/**
 * Each tier includes the ones before it. docs/contributing/development.md has their budgets.
 *
 * - `test` runs in `npm test`, with nothing to compile that takes long except Consul
 * - `ci` runs in `.ci/run`: only the files in `core`
 * - `release` runs in `.ci/run --release`, and in a suite that is started without a flag. It has every other file
 *
 * The weekly scope runs the same files with more seeds, sizes and combinations (support/runner/scope.ts).
 *
 * @typedef {"test" | "ci" | "release"} Tier
 * @typedef {"core" | "release" | "weekly"} Scope
 *
 * @typedef {object} Entry
 * @property {Tier} tier
 * @property {readonly string[]} [needs] what to prepare before any test starts; see support/runner/prepare-tools.ts
 * @property {readonly string[]} [releaseNeeds] what only the tests that CI skips need
 * @property {boolean} [alone] no other file runs meanwhile, because this one reports durations or fills the CPU
 * @property {boolean} [optional] it may skip all of its tests even in CI
 */

/** The slow files that run before every merge, by what they prove. Listing a file here moves it to the `ci` tier. */
const core = {
  "the first deployment": ["e2e/first-deployment", "system/disk", "system/machine-programs", "program/user-data-size"],
  "the upgrade from the previous release": ["engine/upgrade"],
  "a rolling change and its revert": ["engine/ecs-servers", "system/machine-changes", "system/machine-revert"],
  "discovery during faults and a rollout": ["e2e/two-stacks", "unit/lib/controller/runtime/controller"],
  "the cache's answers during faults": ["system/node-cache-history"],
  "the move of a server out of a lost zone": ["engine/zone-outage"],
  "restore and recovery": ["local/snapshot-restore", "local/recover", "local/restore-model"],
  "an interrupted operation": [
    "local/recover-interrupted",
    "local/rotate-interrupted",
    "local/recover-disk-full",
    "local/restore-interrupted",
  ],
  "a team's configuration": ["local/team-configuration", "local/contents-hotfix"],
  rotation: ["local/rotate", "program/reverted-stack-file"],
  "tokens and their permissions": [
    "local/grants",
    "local/orphaned-tokens",
    "local/app-permissions",
    "local/status-access",
  ],
  "the recipes for on-call": ["local/on-call"],
  "failed updates": ["engine/failures", "engine/data-loss"],
  "the released surface": ["program/released", "program/library", "engine/user-mocks"],
};
const coreFiles = Object.values(core).flat();

/** @type {Readonly<Record<Scope, readonly Tier[]>>} */
const tiersByScope = {
  core: ["test", "ci"],
  release: ["test", "ci", "release"],
  weekly: ["test", "ci", "release"],
};

/**
 * The entry of every file that the table does not list, by folder. A listed file also has its folder's needs.
 * @type {Readonly<Record<string, Entry>>}
 */
const defaults = {
  local: { tier: "release" },
  program: { tier: "test" },
  unit: { tier: "test" },
  system: { tier: "release" },
  engine: { tier: "release", needs: ["pulumi"] },
  e2e: { tier: "release", needs: ["coredns", "pulumi", "nodes", "node-app"] },
};

/**
 * Files start in this order, before the unlisted ones. Keep the longest of each tier first, so that they do not finish
 * last.
 * @type {Readonly<Record<string, Entry>>}
 */
const table = {
  "e2e/two-stacks": { tier: "release", releaseNeeds: ["helm", "spring-stock"] },
  "e2e/first-deployment": { tier: "release", needs: ["crane"] },
  "e2e/day-two": { tier: "release" },
  "e2e/server-pods": { tier: "release" },
  "e2e/pod-change-walk": { tier: "release", needs: ["kubernetes-provider"] },
  "e2e/pod-rollout": { tier: "release", needs: ["kubernetes-provider"] },
  "e2e/runbooks": { tier: "release" },
  "e2e/upgrade": { tier: "release" },
  "e2e/dev-stack": { tier: "release" },
  "e2e/existing-servers": { tier: "release" },
  "e2e/smallest-stacks": { tier: "release", needs: ["spring-stock"] },

  "system/machine-day-two": { tier: "release", needs: ["machines", "pulumi"] },
  "system/zone-outage": { tier: "release", needs: ["machines", "pulumi"] },
  "system/virtual-machine": { tier: "release", needs: ["machines", "qemu"], alone: true },
  "system/alert-timelines": { tier: "release", needs: ["packaged-promtool"] },
  "system/machine-monitoring": { tier: "release", needs: ["machines"] },
  "system/machine-changes": { tier: "release", needs: ["machines"] },
  "system/machine-revert": { tier: "release", needs: ["machines", "pulumi"] },
  "system/machines": { tier: "release", needs: ["machines"] },
  "system/machine-restore": { tier: "release", needs: ["machines"] },
  "system/quorum-lost": { tier: "release", needs: ["machines", "pulumi"] },
  "system/machine-restart-loop": { tier: "release", needs: ["machines"] },
  "system/machine-rollback": { tier: "release", needs: ["machines"] },
  "system/machine-snapshots": { tier: "release", needs: ["machines"] },
  "system/machine-programs": { tier: "release", needs: ["machines"] },
  "system/machine-system-disk": { tier: "release", needs: ["machines"] },
  "system/machine-stuck-disk": { tier: "release", needs: ["machines"] },
  "system/expired-ca": { tier: "release", needs: ["machines", "pulumi"] },
  "system/package": { tier: "release", needs: ["pulumi"] },
  "system/machine-agent": { tier: "release", needs: ["machines"] },
  "program/user-data-size": { tier: "release" },
  "system/node-cache": { tier: "release", needs: ["nodes"] },
  "system/node-cache-rules": { tier: "release", needs: ["nodes"] },
  "system/node-cache-history": { tier: "release", needs: ["nodes"] },
  "system/manifests": { tier: "release", needs: ["kubernetes"] },
  "system/agent-rollout": { tier: "release", needs: ["kubernetes"] },
  "system/cache-rollout": { tier: "release", needs: ["kubernetes"] },
  "system/controller": { tier: "release", needs: ["kubernetes"] },
  "system/clients": {
    tier: "release",
    needs: [
      "nodes",
      "kubernetes",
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
  "system/example-kustomize": { tier: "release", needs: ["kubernetes", "kubectl", "helm"] },
  "system/doctor-kubernetes": { tier: "release", needs: ["kubernetes"] },
  "system/application-findings": { tier: "release", needs: ["kubernetes", "kubectl"] },
  "system/injection": { tier: "release", needs: ["kubernetes"] },
  "system/site": { tier: "release", needs: ["chromium"] },
  "system/kube-servers": { tier: "release", needs: ["kubernetes", "kubectl"] },
  "system/machine-mirror": { tier: "release", needs: ["machines"] },
  // It needs a newer Consul than the one that can be built from source.
  "system/logins": { tier: "release", optional: true },
  "system/login-reviewer": { tier: "release", needs: ["kubernetes"] },
  "system/example-go": { tier: "release" },

  "local/matrix": { tier: "release", needs: ["porcupine", "consul-previous"], alone: true },
  "local/lost-disks": { tier: "release" },
  "local/migration": { tier: "release" },
  "local/migration-cas": { tier: "release" },
  "local/migration-five": { tier: "release", needs: ["consul-previous"] },
  "local/operations-expired": { tier: "release" },
  "local/operations-gossip": { tier: "release" },
  "local/faults": { tier: "release" },
  "local/contents-model": { tier: "release" },
  "local/gossip": { tier: "release" },
  "local/interrupt": { tier: "release" },
  "local/monitoring": { tier: "release", needs: ["packaged-promtool", "promtool"] },
  "local/operations-version": { tier: "release", needs: ["consul-previous"] },
  "local/ci-maintain": { tier: "release" },
  "local/schedule": { tier: "release" },
  "local/tour": { tier: "release" },
  "local/tutorial": { tier: "release", needs: ["dig"] },
  "local/operations-move": { tier: "release" },
  "local/verify-snapshots": { tier: "release" },
  "local/restore": { tier: "release" },
  "local/restore-agents": { tier: "release" },
  "local/region-drill": { tier: "release" },
  "local/spring-app": { tier: "release", needs: ["spring-app", "spring-stock", "nodes"] },
  "local/spring-team": { tier: "release", needs: ["spring-stock"] },
  "local/spring-webflux": { tier: "release", needs: ["spring-gateway", "nodes"] },
  "local/spring-grpc": { tier: "release", needs: ["spring-grpc"] },
  "local/spring-from-nacos": { tier: "release", needs: ["spring-stock"] },
  "local/spring-gateway": { tier: "release", needs: ["spring-gateway"] },
  "local/start-apps": { tier: "release", needs: ["spring-stock"] },
  "local/spring-retry": { tier: "release", needs: ["spring-caller"] },
  "local/spring-discovery": {
    tier: "release",
    needs: ["spring-stock", "spring-stock-5.0", "spring-stock-4.3", "spring-stock-2.2"],
  },
  "local/spring-settings": {
    tier: "release",
    needs: [
      "spring-stock",
      "spring-stock-5.0",
      "spring-stock-4.3",
      "spring-stock-3.1",
      "spring-stock-3.1.4",
      "spring-stock-2.2",
    ],
  },
  "local/node-app": { tier: "release", needs: ["node-app"] },
  "local/go-app": { tier: "release", needs: ["go-app"] },
  "local/python-app": { tier: "release", needs: ["python-app"] },
  "local/consul-template": { tier: "release", needs: ["consul-template", "nginx"] },
  "local/contents-examples": { tier: "release", needs: ["consul-template", "consul-fields", "spring-app"] },
  "local/dns-many": { tier: "release", needs: ["coredns"] },
  "local/mirror-image": { tier: "release", needs: ["crane"] },
  "local/html-report": { tier: "release", needs: ["chromium"], alone: true },

  "local/contents-command": { tier: "release" },
  "local/operations-model": { tier: "release" },
  "local/migration-tls": { tier: "release" },
  "local/recover": { tier: "release" },
  "local/alerts": { tier: "release" },
  "unit/lib/alerts/model": { tier: "release" },
  "unit/lib/controller/runtime/controller": { tier: "release" },
  "local/operation-lock": { tier: "release" },
  "local/rotate-revert": { tier: "release" },
  "local/snapshot-command": { tier: "release" },
  "local/snapshot-restore": { tier: "release", needs: ["consul-1.7"] },
  "local/restore-model": { tier: "release" },
  "local/standby": { tier: "release" },
  "local/server": { tier: "release", needs: ["pulumi"] },
  "local/exec": { tier: "release" },
  "local/peering": { tier: "release", needs: ["pulumi", "spring-app"] },
  "local/rotate": { tier: "release" },
  "local/adopt-blockers": { tier: "release" },
  "local/adopt-environment": { tier: "release" },
  "local/migration-snapshot": { tier: "release", needs: ["consul-1.7"] },
  "local/migration-audit": { tier: "release" },
  "local/example": { tier: "release" },
  "local/docker-register": { tier: "release" },
  "local/pod-hook": { tier: "release", needs: ["busybox"] },
  "local/login-app": { tier: "release" },
  "local/watchdog": { tier: "release" },
  "local/revoked-tokens": { tier: "release" },
  "local/access": { tier: "release" },
  "local/contents": { tier: "release" },
  "local/start": { tier: "release" },
  "unit/docs/setup-pipelines": { tier: "release" },
  "program/process": { tier: "release" },
  "local/without-token": { tier: "release" },
  "local/agent-start": { tier: "release" },
  "local/debug": { tier: "release" },
  "local/example-languages": { tier: "release" },
  "local/status": { tier: "release" },
  "local/operations-tokens": { tier: "release" },
  "program/released": { tier: "release" },
  "program/policy-features": { tier: "release" },
  "program/preview": { tier: "release" },
  "program/user-folders": { tier: "release" },
  "program/rotated-secrets": { tier: "release" },
  "program/effects": { tier: "release" },
  "program/reverted-stack-file": { tier: "release" },
  "program/example-typescript": { tier: "release" },
  "program/library": { tier: "release" },
  "program/turn-off": { tier: "release" },
  "program/replica": { tier: "release" },
  "program/pictures": { tier: "release" },
  "program/setting-classes": { tier: "release" },
  "program/policy-pack": { tier: "release" },
  "program/line-endings": { tier: "release" },
  "local/kubeconfig": { tier: "release", needs: ["kubectl"] },
  "local/alt-domain": { tier: "release", needs: ["coredns"] },
  "local/compose": { tier: "release", needs: ["docker-compose"] },
  "local/stub-domain": { tier: "release", needs: ["coredns"] },
  "local/dns": { tier: "release", needs: ["coredns"] },

  "local/cluster": { tier: "test" },
  "local/commands": { tier: "test" },
  "local/server-version": { tier: "test" },
  "local/linearizability": { tier: "test", needs: ["porcupine"] },
  "local/workflows": { tier: "test", needs: ["actionlint"] },
  "unit/docs/shell-blocks": { tier: "test", needs: ["zsh"] },

  "engine/cluster": { tier: "release", needs: ["kubernetes", "kubectl", "kubernetes-provider"] },
  "engine/comment": { tier: "release" },
  "engine/contents": { tier: "release" },
  "engine/ecs-servers": { tier: "release" },
  "engine/operation-lock": { tier: "release" },
  "engine/kubernetes-guards": { tier: "release", needs: ["kubernetes"] },
  "engine/removals": { tier: "release", needs: ["kubernetes"] },
  "engine/teams": { tier: "release", needs: ["kubernetes"] },
  "engine/failures": { tier: "release", needs: ["kubernetes"] },
  "engine/upgrade": { tier: "release" },
  "engine/selective-updates": { tier: "release" },
  "engine/server-states": { tier: "release" },
  "engine/zone-outage": { tier: "release" },
  "engine/kubernetes-provider": { tier: "release", needs: ["kubernetes", "kubectl", "kubernetes-provider"] },
  "engine/setting-changes": { tier: "release" },
  "engine/certificates": { tier: "release" },
  "engine/user-mocks": { tier: "release" },
  "engine/schedule": { tier: "release" },
  "engine/lost-server": { tier: "release" },
  "engine/lost-zones": { tier: "release" },
  "engine/peers": { tier: "release" },
  "engine/quorum-lost": { tier: "release" },
  "engine/rotate": { tier: "release" },
  "engine/server": { tier: "release" },
  "engine/token-leaked": { tier: "release" },
  "engine/restore-runbooks": { tier: "release" },
  "engine/runbooks": { tier: "release" },
  "engine/app-tokens": { tier: "release" },
  "engine/library": { tier: "release" },
  "engine/replica": { tier: "release" },
  "engine/contents-agents": { tier: "release" },
  "engine/two-stacks": { tier: "release" },
  // It needs the language hosts of a Pulumi release.
  "engine/plugin": { tier: "release", optional: true },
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
 * @param {Scope} scope decides what the files need
 * @returns {TestFile[]} every test file, in the order in which they start
 */
function listTestFiles(scope = "release") {
  const files = Object.entries(defaults).flatMap(([folder, folderDefaults]) =>
    listTestNames(folder).map((name) => {
      const { tier, alone = false, optional = false } = { ...folderDefaults, ...table[name] };
      const needs = [...(folderDefaults.needs ?? []), ...(table[name]?.needs ?? [])];
      if (scope !== "core") needs.push(...(table[name]?.releaseNeeds ?? []));
      return {
        name,
        path: `test/${name}.test.ts`,
        folder,
        tier: coreFiles.includes(name) ? "ci" : tier,
        needs,
        alone,
        optional,
      };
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
 * @param {Scope} scope which files of a suite to select
 * @returns {TestFile[]}
 * @throws if a selector matches no file
 */
function selectFiles(selectors, scope) {
  const files = listTestFiles(scope);
  const isInScope = (file) => tiersByScope[scope].includes(file.tier);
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

module.exports = { coreFiles, isOptional, selectFiles, table };
