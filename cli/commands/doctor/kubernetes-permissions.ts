import { admissionGroup } from "../../../lib/apps/injection";
import { mapConcurrently } from "../../../lib/util/collections";
import { KubernetesApi } from "../../../lib/kubernetes/api";
import { selectTokenRoute } from "../../../settings/api-access";
import { connectsThroughAgents } from "../../../settings/blocks/servers";
import { createsAgentToken } from "../../../settings/blocks/existing-servers";
import { fail, Finding, ok } from "../../report/finding";
import { discoverKinds, KubernetesContext, unique } from "./kubernetes-context";
import { PlannedObject, RoleRule } from "./kubernetes-objects";

/** The `resourceAttributes` of a SelfSubjectAccessReview. */
interface Permission {
  readonly verb: string;
  readonly group: string;
  readonly resource: string;
  readonly subresource?: string;
  /** Undefined for the whole cluster. */
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
}

/** Server-side apply needs `patch` even to create an object. */
const ownerVerbs = ["get", "create", "patch", "delete"];

export async function checkPermissions({ api, objects, settings }: KubernetesContext): Promise<Finding[]> {
  if (await isAllowed(api, { verb: "*", group: "*", resource: "*" })) return [ok("this identity is a cluster admin")];

  const required = removeDuplicates([
    ...(await listRequiredPermissions(api, objects)),
    ...listInjectionPermissions(settings),
    ...listRoutePermissions(settings),
  ]);
  const allowed = await mapConcurrently(required, 8, (permission) => isAllowed(api, permission));
  const missing = required.filter((_, i) => !allowed[i]);
  if (objects.some(({ kind }) => kind === "ClusterRoleBinding")) missing.push(...(await checkDelegation(api)));

  const roles = objects.filter(({ kind }) => kind === "Role");
  const ungranted = await mapConcurrently(roles, 8, (role) => checkRoleGrants(api, role));
  missing.push(...ungranted.flat());

  if (missing.length === 0) return [ok("this identity has the permissions that `pulumi up` needs")];
  return [...Map.groupBy(missing, ({ namespace }) => namespace)].map(([namespace, permissions]) =>
    fail(
      `missing permissions ${namespace === undefined ? "in the cluster" : `in the namespace ${namespace}`}: ` +
        formatPermissions(permissions),
      'Grant them to the identity that runs `pulumi up`, or give it the administrator role (ACK console, "Authorizations")',
    ),
  );
}

export async function isAllowed(api: KubernetesApi, resourceAttributes: Permission): Promise<boolean> {
  const review = {
    apiVersion: "authorization.k8s.io/v1",
    kind: "SelfSubjectAccessReview",
    spec: { resourceAttributes },
  };
  const { body } = await api("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", review);
  return (JSON.parse(body) as { status: { allowed: boolean } }).status.allowed;
}

async function listRequiredPermissions(api: KubernetesApi, objects: readonly PlannedObject[]): Promise<Permission[]> {
  const permissions: Permission[] = [];

  for (const [apiVersion, ofVersion] of Map.groupBy(objects, (object) => object.apiVersion)) {
    if (apiVersion.startsWith(admissionGroup)) continue;

    const plurals = await discoverKinds(api, apiVersion);
    const group = apiVersion.includes("/") ? apiVersion.replace(/\/.*/, "") : "";

    for (const object of ofVersion) {
      // A missing CRD has its own check, and the permission will be needed once it is installed.
      const resource = plurals.get(object.kind) ?? `${object.kind.toLowerCase()}s`;
      permissions.push(...listPermissionsFor(object, group, resource));
    }
  }
  return permissions;
}

function removeDuplicates(permissions: readonly Permission[]): Permission[] {
  return unique(permissions.map((permission) => JSON.stringify(permission))).map(
    (key) => JSON.parse(key) as Permission,
  );
}

/** These follow the setting, because the policies are planned only with the first application. */
function listInjectionPermissions({ agents }: KubernetesContext["settings"]): Permission[] {
  if (agents?.platform !== "kubernetes" || !agents.injection.enabled) return [];

  return ["mutating", "validating"]
    .flatMap((type) => [`${type}admissionpolicies`, `${type}admissionpolicybindings`])
    .flatMap((resource) => ownerVerbs.map((verb) => ({ verb, group: admissionGroup, resource })));
}

/** A stack that does not manage its servers applies tokens and contents through a pod (lib/kubernetes/pod-client.ts). */
function listRoutePermissions(settings: KubernetesContext["settings"]): Permission[] {
  const { servers, cluster, apps, logins, monitoring } = settings;
  if (!connectsThroughAgents(settings)) return [];

  const existing = servers?.platform === "existing" ? servers : undefined;
  const canCreateTokens = existing === undefined || existing.managementToken !== undefined;

  const hasTokens = canCreateTokens && (apps !== undefined || logins !== undefined || monitoring?.scrape === true);
  const hasContents = settings.contents !== undefined || (apps ?? []).some((app) => app.contents !== undefined);
  const needsJob =
    (existing !== undefined && createsAgentToken(existing)) || (hasTokens && selectTokenRoute(settings) === "job");
  if (!hasTokens && !hasContents && !needsJob) return [];

  const namespace = cluster?.namespace;
  return [
    { verb: "list", group: "", resource: "pods", namespace },
    ...["get", "create"].map((verb) => ({ verb, group: "", resource: "pods", namespace, subresource: "exec" })),
    ...(needsJob ? ["create", "delete"] : []).map((verb) => ({ verb, group: "batch", resource: "jobs", namespace })),
  ];
}

function listPermissionsFor(object: PlannedObject, group: string, resource: string): Permission[] {
  const { kind, namespace, name, isPatch } = object;
  const allow = (verbs: readonly string[], group: string, resource: string, extra: Partial<Permission> = {}) =>
    verbs.map((verb): Permission => ({ verb, group, resource, namespace, ...extra }));

  if (isPatch) return allow(["get", "patch"], group, resource, { name });
  const permissions = allow(ownerVerbs, group, resource);

  // The provider waits for these, and the program rolls out agents and servers itself.
  const isAwaited = ["Deployment", "StatefulSet"].includes(kind);
  if (isAwaited || kind === "DaemonSet") permissions.push(...allow(["list", "watch"], "", "pods"));
  if (isAwaited) permissions.push(...allow(["list", "watch"], group, resource));
  if (kind === "Deployment") {
    permissions.push(...allow(["list", "watch"], "apps", "replicasets"));
    permissions.push(...allow(["list", "watch"], "", "persistentvolumeclaims"));
  }
  if (kind === "DaemonSet") {
    permissions.push(...allow(["delete"], "", "pods"), ...allow(["list"], "apps", "controllerrevisions"));
  }
  if (kind === "StatefulSet") {
    permissions.push(...allow(["get", "delete"], "", "pods"));
    permissions.push(...allow(["create"], "", "pods", { subresource: "exec" }));
  }
  return permissions;
}

/** To create and bind a Role, an identity must hold all that it grants, or may `escalate` and `bind` Roles. */
async function checkRoleGrants(
  api: KubernetesApi,
  { namespace, name, rules = [] }: PlannedObject,
): Promise<Permission[]> {
  const roles = { group: "rbac.authorization.k8s.io", resource: "roles", namespace, name };
  const mayDelegate =
    (await isAllowed(api, { ...roles, verb: "escalate" })) && (await isAllowed(api, { ...roles, verb: "bind" }));
  if (mayDelegate) return [];

  const granted = rules.flatMap((rule) => expandRule(rule, namespace));
  const held = await Promise.all(granted.map((permission) => isAllowed(api, permission)));
  return granted.filter((_, i) => !held[i]);
}

function expandRule({ apiGroups, resources, verbs }: RoleRule, namespace: string | undefined): Permission[] {
  return apiGroups.flatMap((group) =>
    resources.flatMap((path) => {
      const [resource = "", subresource = ""] = path.split("/");
      return verbs.map((verb) => ({ verb, group, resource, subresource, namespace }));
    }),
  );
}

/** `consul:logins` binds system:auth-delegator. That takes `bind`, or all the permissions of that role. */
async function checkDelegation(api: KubernetesApi): Promise<Permission[]> {
  const name = "system:auth-delegator";
  const bind = { verb: "bind", group: "rbac.authorization.k8s.io", resource: "clusterroles", name };
  if (await isAllowed(api, bind)) return [];

  const holdsRole =
    (await isAllowed(api, { verb: "create", group: "authentication.k8s.io", resource: "tokenreviews" })) &&
    (await isAllowed(api, { verb: "create", group: "authorization.k8s.io", resource: "subjectaccessreviews" }));
  return holdsRole ? [] : [bind];
}

/** For example "daemonsets.apps (create, patch); pods/exec (create)". */
function formatPermissions(permissions: readonly Permission[]): string {
  const byResource = Map.groupBy(permissions, ({ group, resource, subresource, name }) =>
    [group === "" ? resource : `${resource}.${group}`, subresource, name].filter(Boolean).join("/"),
  );
  return [...byResource].map(([name, all]) => `${name} (${unique(all.map(({ verb }) => verb)).join(", ")})`).join("; ");
}
