// Every way in which our code can fail an update. test/engine/failures.test.ts runs the rows, and
// test/unit/components/failure-sites.test.ts fails if the source has a site that no row names.
import type { Change } from "../../program/setting-changes";
import type { Project } from "../project";
import { failNextCall, readRegion, setInstanceStatus, updateRegion } from "../region";
import type { Behavior, Fault } from "./scenario";

export interface Failure {
  /** The file and the kind of each place in the source that this row covers. */
  readonly sites: readonly string[];
  /** Whether it stands for a route by which errors reach the engine. The other rows take one of those routes. */
  readonly isRoute?: boolean;
  readonly hasServerPods?: boolean;
  readonly prepare?: (project: Project) => unknown;
  readonly change?: Change;
  readonly behavior?: Behavior;
  readonly fault?: Fault;
  /** Defaults to the injected error. */
  readonly error?: RegExp;
}

function stopServer({ regionFile }: Project): void {
  setInstanceStatus(regionFile, Object.keys(readRegion(regionFile).instances).at(-1) ?? "", "Stopped");
}

/** The test has deleted it from the API server. */
export function loseNamespace({ regionFile }: Project): void {
  updateRegion(regionFile, (region) => (region.deletedNamespaces = ["shop"]));
}

async function refreshWithoutNamespace(project: Project): Promise<void> {
  loseNamespace(project);
  await project.expectSuccess("pulumi refresh --yes --skip-preview");
}

async function forgetDiskOutputs(project: Project): Promise<void> {
  const disks = '(.deployment.resources[] | select(.type | endswith(":EcsDisk")))';
  const edit = `${disks} += { outputs: {}, protect: true, initErrors: ["Throttling"] }`;
  await project.expectSuccess(`pulumi stack export | jq '${edit}' | pulumi stack import`);
}

async function loseServer(project: Project): Promise<void> {
  updateRegion(project.regionFile, ({ instances }) =>
    Reflect.deleteProperty(instances, Object.keys(instances)[0] ?? ""),
  );
  await project.expectSuccess("pulumi refresh --yes --skip-preview");
}

const inHook = (file: string, hook: string, change: Change): Failure => ({
  sites: [`${file} hook`],
  fault: { hook },
  change,
});
const inRunAfter = (file: string): Failure => ({ sites: [`${file} runAfter`], fault: { runAfter: file } });
const inPreflight = (file: string, preflight: string): Failure => ({
  sites: [`${file} preflight`],
  fault: { preflight },
});
const onPods = (failure: Failure): Failure => ({ ...failure, hasServerPods: true });

const newImage = { imageRegistry: "registry.example.com/other" };
const withContents = { contents: "contents" };

export const failures: Readonly<Record<string, Failure>> = {
  "an invalid setting": { sites: [], change: { logLevel: "loud" }, error: /consul:logLevel/ },
  "an invalid setting that the program catches": {
    sites: ["stacks/component/consul-cluster.ts direct"],
    isRoute: true,
    change: { logLevel: "loud" },
    behavior: "catches errors",
    error: /consul:logLevel/,
  },
  "a missing contents folder that the program catches": {
    sites: [],
    change: { contents: "no-such-folder" },
    behavior: "catches errors",
    error: /no-such-folder/,
  },
  "an invalid output as a setting": {
    sites: [],
    isRoute: true,
    behavior: "passes an invalid output",
    error: /nodeSecurityGroupId/,
  },
  "a failed query outside a step": {
    sites: ["stacks/consul.ts direct"],
    fault: { script: "snapshots/cluster.sh" },
    error: /cannot check that the servers have their data/,
  },
  "a missing output of another stack": {
    sites: ["stacks/outputs.ts direct"],
    isRoute: true,
    behavior: "reads a missing output",
    error: /has no output "outputsVersion"/,
  },
  "an interruption": {
    sites: [],
    isRoute: true,
    fault: { runAfter: "components/ecs/rollout.ts", interrupts: true },
    error: /cancel/,
  },

  "a change that would delete data": {
    sites: ["components/guards/update-guard.ts hook"],
    change: { datacenter: "other" },
    error: /a cluster cannot be renamed/,
  },
  "a deleted namespace": {
    sites: ["components/guards/namespace.ts preflight"],
    isRoute: true,
    prepare: refreshWithoutNamespace,
    error: /the namespace shop in consul:apps (does not exist|is being deleted)/,
  },
  "the removal of a protected resource": {
    sites: ["components/guards/protection.ts preflight"],
    prepare: (project) => project.expectSuccess("pulumi state protect --all --yes"),
    change: { apps: undefined },
    error: /would delete protected resources/,
  },
  "a disk whose creation failed halfway": {
    sites: ["components/guards/incomplete-create.ts preflight"],
    prepare: forgetDiskOutputs,
    error: /failed halfway through creating/,
  },
  "the preflight of the instances": inPreflight("components/guards/ecs-servers.ts", "servers"),
  "the preflight of the cache": inPreflight("components/guards/cache.ts", "cache"),
  "the preflight of the controller": inPreflight("components/guards/controller.ts", "controller"),
  "the preflight of injection": inPreflight("components/guards/injection.ts", "injection"),
  "the preflight of app tokens": inPreflight("components/guards/token.ts", "token orders"),
  "the preflight of removed tokens": inPreflight("components/guards/token-removal.ts", "token holders"),
  "the preflight of removed agents": inPreflight("components/guards/agent-removal.ts", "agents"),
  "the preflight of the servers' version": inPreflight("components/guards/server-version.ts", "agent-version"),
  "the preflight of a rename": inPreflight("components/guards/rename.ts", "name"),
  "the preflight of the cluster": onPods(inPreflight("components/guards/cluster.ts", "cluster")),
  "the preflight of server pods": onPods(inPreflight("components/kubernetes/servers/rollout.ts", "servers")),

  "the quorum gate": {
    sites: ["components/ecs/rollout.ts hook"],
    isRoute: true,
    prepare: stopServer,
    change: { raftMultiplier: 2 },
    error: /cannot update consul-\d/,
  },
  "the hook that grows a disk": inHook("components/ecs/rollout.ts", "-grow", { "servers.dataDisk.size": 40 }),
  "the hook of the security group": inHook("components/guards/ecs-placement.ts", "-moves", {
    "servers.tags.team": "other",
  }),
  "the hook before a purchase": {
    ...inHook("components/ecs/billing.ts", "-purchase", { "servers.subscription": { months: 1 } }),
    prepare: loseServer,
  },
  "the hook that validates agents": inHook("components/kubernetes/agents/agent-rollout.ts", "-validate", newImage),
  "the hook that lists broken nodes": inHook(
    "components/kubernetes/agents/agent-rollout.ts",
    "-broken-nodes",
    newImage,
  ),
  "the hook of the provider": inHook("components/kubernetes/cluster/provider-config.ts", "-cluster-move", {
    "cluster.context": "alias",
  }),
  "the hook of the StatefulSet": onPods(
    inHook("components/kubernetes/servers/rollout.ts", "-step", { raftMultiplier: 2 }),
  ),
  "the hook of the servers' Secret": onPods(
    inHook("components/kubernetes/servers/rollout.ts", "-reload", { "gossip.alsoAccepted": [2] }),
  ),
  "the hook that writes tokens": inHook("components/tokens/grants.ts", "-grants", {
    apps: [{ name: "orders", namespace: "shop" }, { name: "billing" }],
  }),
  "the hook of a contents folder": inHook("components/contents/folder.ts", "-contents", withContents),
  "the hook that syncs contents": {
    sites: ["components/contents/sync.ts hook", "components/contents/hooks.ts hook"],
    change: withContents,
    fault: { hook: ":sync", skippedHooks: "-contents" },
  },

  "a stopped server": {
    sites: ["components/ecs/rollout.ts runAfter"],
    isRoute: true,
    prepare: stopServer,
    error: /not all servers are healthy/,
  },
  "the reload of server pods": onPods(inRunAfter("components/kubernetes/servers/rollout.ts")),
  "the rollout of agents": inRunAfter("components/kubernetes/agents/agent-rollout.ts"),
  "the reload of agents": inRunAfter("components/kubernetes/agents/agents.ts"),
  "the removal of old credentials": inRunAfter("components/servers/rollout.ts"),
  "the first snapshot": inRunAfter("stacks/data-protection.ts"),
  "the check of unchanged tokens": inRunAfter("components/tokens/grants.ts"),
  "the revocation of replaced tokens": {
    sites: ["components/tokens/grants.ts runAfter", "components/tokens/grants.ts direct"],
    change: { "agents.controller.enabled": true },
    fault: { runAfter: "Grants.revokeAfter" },
  },
  "the sync of peers": inRunAfter("stacks/peers.ts"),
  "the release of ledger records": inRunAfter("stacks/contents.ts"),
  "the sync of contents": {
    sites: ["components/contents/sync.ts runAfter"],
    change: withContents,
    fault: { runAfter: "components/contents/sync.ts", skippedHooks: "-contents" },
  },
};

const rollout = { sites: [], change: { raftMultiplier: 2 } };

/** The ways in which an update ends while it holds the lock, although nothing of ours has failed. */
export const endings: Readonly<Record<string, Failure>> = {
  "an error of the provider": {
    ...rollout,
    isRoute: true,
    prepare: ({ regionFile }) => failNextCall(regionFile, "AddTags", "Throttling"),
    error: /Throttling/,
  },
  "an error of the user's own resource": {
    ...rollout,
    prepare: ({ regionFile }) => updateRegion(regionFile, (region) => (region.unavailable = ["withdrawn"])),
    behavior: "has a failing resource",
    error: /InvalidImageId/,
  },
  "a cancellation": {
    ...rollout,
    fault: { runAfter: "components/ecs/rollout.ts", signalsCli: "SIGINT" },
    error: /cancel/,
  },
  "a killed CLI": {
    ...rollout,
    fault: { runAfter: "components/ecs/rollout.ts", signalsCli: "SIGKILL" },
    error: /SIGKILL/,
  },
};
