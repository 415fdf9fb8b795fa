// The admission policies behind the label, in CEL. A mutating policy cannot deny a pod with a message of its own, so it
// skips a pod with an invalid label, and a validating policy denies any that is left unconnected. Some of CEL's features
// are avoided on purpose: see docs/contributing/assumptions/kubernetes.md.
import { readinessGate } from "../controller/runtime/config";
import { appLabel, containerLabel, InjectedApp, injectedGateAnnotation, roleLabel, workerRole } from "./injection";
import { accessConfigMapSuffix, tokenSecretSuffix } from "./object-names";

type Expressions = Readonly<Record<string, string>>;

interface NamedExpression {
  name: string;
  expression: string;
}

interface PolicySpec {
  failurePolicy: string;
  matchConstraints: object;
  variables: NamedExpression[];
}

interface InjectionPolicies {
  readonly mutating: PolicySpec & {
    reinvocationPolicy: string;
    mutations: { patchType: string; jsonPatch: { expression: string } }[];
  };
  readonly validating: PolicySpec & { validations: { expression: string; messageExpression: string }[] };
}

/** A longer grace period is left as it is. It is meant as "forever", and adding to it could overflow. */
const maxGraceSeconds = 86_400;

/** The API server drops a message of more than 5 KiB. */
const maxListedApps = 50;

const defaultContainerAnnotation = "kubectl.kubernetes.io/default-container";

const namespaceIndex = "[request.namespace]";

/** Those of both policies. The API server evaluates each variable when it is first used. */
const variables: Expressions = {
  app: `object.metadata.labels['${appLabel}']`,
  containerNames: "object.spec.containers.map(c, string(c.name))",
  // A static pod must not refer to a Secret, and the API server has its own error for a pod without containers.
  isExempt: `object.metadata.?annotations[?'kubernetes.io/config.mirror'].hasValue()
    || !has(object.spec.containers) || object.spec.containers == null || size(object.spec.containers) == 0`,
  configMap: `variables.app + '${accessConfigMapSuffix}'`,
  named: `object.metadata.labels[?'${containerLabel}'].orValue('')`,
  lacksNamed: `'${containerLabel}' in object.metadata.labels && !(variables.named in variables.containerNames)`,
};

const target: Expressions = {
  secret: `variables.app + '${tokenSecretSuffix}'`,
  tokenHolders: `object.spec.containers
    .filter(c, c.?env.orValue([]).exists(e, e.?valueFrom.secretKeyRef.name.orValue('') == variables.secret))
    .map(c, c.name)`,
  // In order of preference.
  candidates: `[variables.named]
    + variables.tokenHolders
    + [object.metadata.?annotations[?'${defaultContainerAnnotation}'].orValue('')]
    + variables.containerNames`,
  index: "variables.containerNames.indexOf(variables.candidates.filter(name, name in variables.containerNames)[0])",
  container: "object.spec.containers[variables.index]",
  path: "'/spec/containers/' + string(variables.index)",
  ownVariables: "variables.container.?env.orValue([]).map(e, e.?name.orValue(''))",
  drainSeconds: "variables.drains[variables.app]",
  graceSeconds: "object.spec.terminationGracePeriodSeconds",
  registers: `variables.drainSeconds > 0
    && object.spec.restartPolicy == 'Always'
    && !('${roleLabel}' in object.metadata.labels)`,
};

// These render lists of JSON patches. An apply configuration cannot add to an atomic list such as envFrom.

function add(path: string, value: string): string {
  return `[JSONPatch{op: 'add', path: ${path}, value: ${value}}]`;
}

function unless(condition: string, ...patches: string[]): string {
  return `(${condition} ? [] :\n${patches.join(" +\n")})`;
}

/** It comes first, so that the container's own variables can refer to it. */
function addVariable(name: string, valueFrom: string): string {
  const variable = `{'name': dyn('${name}'), 'valueFrom': dyn(${valueFrom})}`;
  return unless(`'${name}' in variables.ownVariables`, add("variables.path + '/env/0'", variable));
}

const tokenSource = "{'secretKeyRef': {'name': string(variables.secret), 'key': 'token'}}";

const patches: readonly string[] = [
  unless("has(variables.container.env)", add("variables.path + '/env'", "[]")),
  addVariable("SPRING_CLOUD_CONSUL_TOKEN", tokenSource),
  addVariable("CONSUL_HTTP_TOKEN", tokenSource),
  addVariable("POD_IP", "{'fieldRef': {'fieldPath': 'status.podIP'}}"),

  // The last source of a variable wins, so this one comes first.
  unless(
    `variables.container.?envFrom.orValue([])
      .exists(e, !has(e.prefix) && e.?configMapRef.name.orValue('') == variables.configMap)`,
    unless("has(variables.container.envFrom)", add("variables.path + '/envFrom'", "[]")),
    add("variables.path + '/envFrom/0'", "{'configMapRef': {'name': variables.configMap}}"),
  ),

  unless(
    `!variables.registers || object.spec.?readinessGates.orValue([]).exists(g, g.conditionType == '${readinessGate}')`,
    unless("has(object.spec.readinessGates)", add("'/spec/readinessGates'", "[]")),
    add("'/spec/readinessGates/-'", `{'conditionType': '${readinessGate}'}`),
    unless("has(object.metadata.annotations)", add("'/metadata/annotations'", "{}")),
    add(`'/metadata/annotations/' + jsonpatch.escapeKey('${injectedGateAnnotation}')`, "'true'"),
  ),

  // The sleep counts against the grace period. Adding it there keeps the time that the application has for its shutdown.
  unless(
    "!variables.registers || variables.graceSeconds == 0 || variables.container.?lifecycle.preStop.hasValue()",
    unless("has(variables.container.lifecycle)", add("variables.path + '/lifecycle'", "{}")),
    add("variables.path + '/lifecycle/preStop'", "{'sleep': {'seconds': variables.drainSeconds}}"),
    unless(
      `variables.graceSeconds > ${maxGraceSeconds}`,
      add("'/spec/terminationGracePeriodSeconds'", "variables.graceSeconds + variables.drainSeconds"),
    ),
  ),
];

const validations = [
  {
    expression: "variables.app in variables.apps",
    messageExpression: `'the label ${appLabel}=' + variables.app + ' names no application in the namespace '
      + request.namespace + '. Add one to consul:apps in the Consul stack, under a name of its own, or use one of '
      + (size(variables.apps) > ${maxListedApps} ? 'those listed there' : 'these: ' + variables.apps.join(', '))`,
  },
  {
    expression: "!variables.lacksNamed",
    messageExpression: `'the label ${containerLabel}=' + object.metadata.labels['${containerLabel}']
      + ' names no container of this pod. If a Job or another workload shares the label, use the annotation '
      + '${defaultContainerAnnotation} instead. Otherwise use one of these: ' + variables.containerNames.join(', ')`,
  },
  {
    expression: `object.metadata.labels[?'${roleLabel}'].orValue('${workerRole}') == '${workerRole}'`,
    messageExpression: `'the label ${roleLabel} must be ${workerRole}. Remove it if the pod registers a service'`,
  },
  // The API server loads each policy on its own, so this one can know an application that the other does not.
  {
    expression: `variables.isExempt || object.spec.containers.exists(c,
      (variables.named == '' || c.name == variables.named)
      && c.?envFrom.orValue([]).exists(e, e.?configMapRef.name.orValue('') == variables.configMap)
      && c.?env.orValue([]).exists(e, e.name == 'CONSUL_HTTP_TOKEN'))`,
    messageExpression: `'the mutating policy has not connected this pod to ' + variables.app + '. Try again in a few '
      + 'seconds. If this persists, run pulumi up --refresh on the Consul stack'`,
  },
];

/** @param apps at least one */
export function buildInjectionPolicies(apps: readonly InjectedApp[]): InjectionPolicies {
  const names = selectByNamespace(apps, (own) => own.map(({ name }) => name).sort());
  // 0 stands for no gate and no sleep.
  const drains = selectByNamespace(apps, (own) =>
    Object.fromEntries(own.map((app) => [app.name, app.drainSeconds ?? 0])),
  );

  const common = {
    // An unconnected pod has no readiness gate, so it would replace a connected one.
    failurePolicy: "Fail",
    matchConstraints: selectLabelledPods(listNamespaces(apps)),
  };

  // One mutation, because an empty list would not survive until the next one.
  const isSkipped = "variables.isExempt || variables.lacksNamed || !(variables.app in variables.drains)";
  const expression = unless(isSkipped, ...patches);
  return {
    mutating: {
      ...common,
      variables: toNamed({ ...variables, drains, ...target }),
      // Webhooks run after policies, and one may add the container that the label names.
      reinvocationPolicy: "IfNeeded",
      mutations: [{ patchType: "JSONPatch", jsonPatch: { expression } }],
    },
    validating: { ...common, variables: toNamed({ ...variables, apps: names }), validations },
  };
}

/** The inverse of `buildInjectionPolicies`. @param mutating a spec from the state, which any release may have stored */
export function readPolicyApps(mutating: unknown): InjectedApp[] {
  const stored = (mutating as Partial<PolicySpec> | undefined)?.variables?.find(({ name }) => name === "drains");
  const json = stored?.expression.replace(namespaceIndex, "") ?? "{}";

  return Object.entries(JSON.parse(json) as Record<string, Record<string, number>>).flatMap(([namespace, drains]) =>
    Object.entries(drains).map(([name, seconds]) => ({ name, namespace, drainSeconds: seconds || undefined })),
  );
}

function listNamespaces(apps: readonly InjectedApp[]): string[] {
  return [...new Set(apps.map(({ namespace }) => namespace))].sort();
}

/** Renders an expression that describes the applications of the pod's namespace. */
function selectByNamespace(apps: readonly InjectedApp[], describe: (apps: InjectedApp[]) => object): string {
  const entries = listNamespaces(apps).map((name) => [name, describe(apps.filter((app) => app.namespace === name))]);
  return JSON.stringify(Object.fromEntries(entries)) + namespaceIndex;
}

/** Selectors apply before any expression, so no other pod can be rejected or slowed. */
function selectLabelledPods(namespaces: string[]): object {
  return {
    resourceRules: [{ apiGroups: [""], apiVersions: ["v1"], operations: ["CREATE"], resources: ["pods"], scope: "*" }],
    namespaceSelector: {
      matchExpressions: [{ key: "kubernetes.io/metadata.name", operator: "In", values: namespaces }],
    },
    objectSelector: { matchExpressions: [{ key: appLabel, operator: "Exists" }] },
    // This and `scope` are defaults. The field is atomic, so without them a refresh would report drift.
    matchPolicy: "Equivalent",
  };
}

function toNamed(expressions: Expressions): NamedExpression[] {
  return Object.entries(expressions).map(([name, expression]) => ({ name, expression }));
}
