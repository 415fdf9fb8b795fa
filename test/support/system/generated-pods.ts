/** Valid pods, in which each field that the admission policy reads is missing, empty, the pod's own or already ours. */
import type { V1Container, V1LifecycleHandler, V1ObjectMeta, V1PodSpec } from "@kubernetes/client-node";
import fc from "fast-check";

/** The client's models are classes. This is the same shape, as JSON has it. */
type Plain<T> = { [Key in keyof T]: Plain<T[Key]> };

export type TestContainer = Plain<V1Container>;

export interface TestPod {
  readonly metadata: Plain<V1ObjectMeta>;
  readonly spec: Plain<V1PodSpec>;
}

const noneRequired = { requiredKeys: [] };
const listOf = <T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(item, { maxLength: 4 });

const variableSource = fc.oneof(
  fc.record({ value: fc.string({ unit: "grapheme", maxLength: 5 }) }),
  fc.constantFrom(
    {},
    { value: "$(POD_IP) <&>" },
    { valueFrom: { fieldRef: { fieldPath: "status.hostIP" } } },
    { valueFrom: { resourceFieldRef: { resource: "limits.memory" } } },
    { valueFrom: { configMapKeyRef: { name: "own", key: "a" } } },
    { valueFrom: { secretKeyRef: { name: "own", key: "a", optional: true } } },
    { valueFrom: { secretKeyRef: { name: "orders-consul-token", key: "token" } } },
  ),
);
const variableName = fc.constantFrom("POD_IP", "CONSUL_HTTP_TOKEN", "SPRING_CLOUD_CONSUL_TOKEN", "own", "a.b/c~d");

const envSource = fc.constantFrom(
  { secretRef: { name: "own" } },
  { configMapRef: { name: "consul-access" } },
  { configMapRef: { name: "orders-consul-access" } },
  { configMapRef: { name: "orders-consul-access" }, prefix: "OTHER_" },
);

const handler = fc.constantFrom<Plain<V1LifecycleHandler>>(
  { exec: { command: ["true"] } },
  { httpGet: { port: "http" } },
  { sleep: { seconds: 0 } },
);

const containerFields: fc.Arbitrary<Partial<TestContainer>> = fc.record(
  {
    env: listOf(fc.tuple(variableName, variableSource).map(([name, source]) => ({ name, ...source }))),
    envFrom: listOf(envSource),
    lifecycle: fc.record({ preStop: handler, postStart: handler }, noneRequired),
    resources: fc.constant({ limits: { cpu: "0.5", memory: "1e9" } }),
    readinessProbe: fc.constantFrom({ grpc: { port: 9090 } }, { tcpSocket: { port: "http" } }),
  },
  noneRequired,
);

const podFields: fc.Arbitrary<Partial<TestPod["spec"]>> = fc.record(
  {
    readinessGates: listOf(
      fc.record({ conditionType: fc.constantFrom("consul-alicloud/registered", "example.com/a") }),
    ),
    terminationGracePeriodSeconds: fc.constantFrom(-1, 0, 1, 9, 30, 86_400, 86_401, Number.MAX_SAFE_INTEGER),
    restartPolicy: fc.constantFrom("Always", "Always", "Always", "Always", "OnFailure", "Never"),
    initContainers: containerFields.map((fields) => [
      { name: "sidecar", image: "example:1", restartPolicy: "Always", ...fields },
    ]),
    hostNetwork: fc.boolean(),
    os: fc.record({ name: fc.constantFrom("linux", "windows") }),
  },
  noneRequired,
);

const annotations: fc.Arbitrary<Record<string, string>> = fc.dictionary(
  fc.constantFrom("kubectl.kubernetes.io/default-container", "example.com/note"),
  fc.constantFrom("c0", "c1", "sidecar", ""),
  { maxKeys: 2 },
);

/** @param apps the values of its label */
export function generatePod(apps: readonly string[]): fc.Arbitrary<TestPod> {
  const parts = fc.record({
    app: fc.constantFrom(...apps),
    isWorker: fc.constantFrom(false, false, false, true),
    selectsLast: fc.boolean(),
    containers: fc.array(containerFields, { minLength: 1, maxLength: 3 }),
    fields: podFields,
    annotations,
  });

  return parts.map(({ app, isWorker, selectsLast, containers, fields, annotations }) => ({
    metadata: {
      annotations,
      labels: {
        "consul-alicloud/app": app,
        ...(isWorker && { "consul-alicloud/role": "worker" }),
        ...(selectsLast && { "consul-alicloud/container": `c${containers.length - 1}` }),
      },
    },
    spec: { ...fields, containers: containers.map((own, i) => ({ name: `c${i}`, image: "example:1", ...own })) },
  }));
}
