import { deepEqual, equal, ok } from "assert/strict";
import { toPolicyResource } from "../../../cli/commands/preview/preview";
import { environments } from "../../../cli/offline/fixtures";
import type { ResourceView } from "../../../policy/resources";
import { findViolations, readStackSettings, rules, StackSettings } from "../../../policy/rules";
import { runCommittedStack } from "../../support/program/committed-run";

type MutableResource = Omit<ResourceView, "props" | "protect" | "type"> & {
  type: string;
  protect: boolean;
  props: Record<string, unknown>;
};

/** Modifies the resources of a stack in place. */
type Change = (stack: MutableResource[]) => void;

const prod: StackSettings = { environment: "prod" };
const dev: StackSettings = { environment: "dev" };

/** Returns a copy of the prod stack's resources that a test can modify. */
async function copyProdStack(): Promise<MutableResource[]> {
  const { resources } = await runCommittedStack("prod");
  return structuredClone(resources.map(toPolicyResource));
}

function listViolatedRules(stack: readonly ResourceView[], settings: StackSettings): string[] {
  return [...new Set(findViolations(stack, settings).map(({ rule }) => rule))];
}

/** Returns the first resource of a type whose name contains `name`. */
function find(stack: MutableResource[], type: string, name = ""): MutableResource {
  const resource = stack.find((candidate) => candidate.type.endsWith(`:${type}`) && candidate.name.includes(name));
  ok(resource, `resource not found: ${type} ${name}`);
  return resource;
}

function remove(stack: MutableResource[], predicate: (resource: MutableResource) => boolean): void {
  stack.splice(0, stack.length, ...stack.filter((resource) => !predicate(resource)));
}

/** Sets the property at a path such as spec.template.spec.hostPID or spec.rules.0.name. `undefined` deletes it. */
function set(resource: MutableResource, path: string, value: unknown): void {
  const keys = path.split(".");
  const lastKey = keys.pop() ?? "";
  const parent = keys.reduce((object, key) => (object[key] ??= {}) as Record<string, unknown>, resource.props);

  if (value === undefined) Reflect.deleteProperty(parent, lastKey);
  else parent[lastKey] = value;
}

function createResource(type: string, props: Record<string, unknown>, name = "extra"): MutableResource {
  return {
    type,
    name,
    urn: `urn:pulumi:prod::consul::${type}::${name}`,
    props,
    protect: false,
    additionalSecretOutputs: [],
  };
}

const pod = "spec.template.spec";
const container = `${pod}.containers.0`;
const intranet = { "service.beta.kubernetes.io/alibaba-cloud-loadbalancer-address-type": "intranet" };
const gossipKey = "Zml4dHVyZSBnb3NzaXAga2V5IG9mIHRoZSBwcm9kIHM=";

/** Changes that a pull request might make to prod, each with the only rule that it violates. */
const violatingChanges: [name: string, rule: string, change: Change][] = [
  [
    "removes a server",
    "odd-number-of-servers",
    (stack) => remove(stack, ({ urn, name }) => urn.includes(":Instance::") && name.endsWith("-1")),
  ],
  [
    "adds a fourth server",
    "odd-number-of-servers",
    (stack) =>
      void stack.push({
        ...find(stack, "Instance"),
        props: { ...find(stack, "Instance").props, availabilityZone: "cn-hangzhou-k" },
      }),
  ],
  [
    "puts two servers in the same zone",
    "servers-spread-over-zones",
    (stack) =>
      set(
        find(stack, "Instance", "consul-1"),
        "availabilityZone",
        find(stack, "Instance", "consul-2").props.availabilityZone,
      ),
  ],
  [
    "gives a server a public IP address",
    "no-public-address",
    (stack) => set(find(stack, "Instance"), "internetMaxBandwidthOut", 5),
  ],
  [
    "sets the deprecated allocatePublicIp",
    "no-public-address",
    (stack) => set(find(stack, "Instance"), "allocatePublicIp", true),
  ],
  [
    "adds an elastic IP",
    "no-public-address",
    (stack) => void stack.push(createResource("alicloud:ecs/eipAssociation:EipAssociation", {})),
  ],
  [
    "adds a DNAT entry",
    "no-public-address",
    (stack) => void stack.push(createResource("alicloud:vpc/forwardEntry:ForwardEntry", {})),
  ],
  [
    "exposes a Service through a public load balancer",
    "no-public-address",
    (stack) => set(find(stack, "Service"), "spec.type", "LoadBalancer"),
  ],
  [
    "sets externalIPs on a Service",
    "no-public-address",
    (stack) => set(find(stack, "Service"), "spec.externalIPs", ["203.0.113.7"]),
  ],
  ["stops encrypting a data disk", "encrypted-disks", (stack) => set(find(stack, "EcsDisk"), "encrypted", false)],
  [
    "stops encrypting a system disk",
    "encrypted-disks",
    (stack) => set(find(stack, "Instance"), "systemDiskEncrypted", undefined),
  ],
  [
    "attaches an unencrypted disk to an instance",
    "encrypted-disks",
    (stack) => set(find(stack, "Instance"), "dataDisks", [{ size: 20 }]),
  ],
  [
    "makes metadata tokens optional without the setting",
    "metadata-tokens",
    (stack) => set(find(stack, "Instance"), "httpTokens", "optional"),
  ],
  ["leaves httpTokens unset", "metadata-tokens", (stack) => set(find(stack, "Instance"), "httpTokens", undefined)],
  [
    "allows ingress from 0.0.0.0/0",
    "no-world-open-rule",
    (stack) => set(find(stack, "SecurityGroupRule"), "cidrIp", "0.0.0.0/0"),
  ],
  [
    "allows ingress from half of the IPv4 address space",
    "no-world-open-rule",
    (stack) => set(find(stack, "SecurityGroupRule"), "cidrIp", "128.0.0.0/1"),
  ],
  [
    "allows ingress from ::/0",
    "no-world-open-rule",
    (stack) => set(find(stack, "SecurityGroupRule"), "ipv6CidrIp", "::/0"),
  ],
  ["opens all ports", "no-world-open-rule", (stack) => set(find(stack, "SecurityGroupRule"), "portRange", "1/65535")],
  ["opens SSH", "no-world-open-rule", (stack) => set(find(stack, "SecurityGroupRule"), "portRange", "22/22")],
  [
    "adds a NetworkPolicy that allows 0.0.0.0/0",
    "no-world-open-rule",
    (stack) =>
      void stack.push(
        createResource("kubernetes:networking.k8s.io/v1:NetworkPolicy", {
          spec: { ingress: [{ from: [{ ipBlock: { cidr: "0.0.0.0/0" } }] }] },
        }),
      ),
  ],
  [
    "makes a container privileged",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet"), `${container}.securityContext.privileged`, true),
  ],
  [
    "allows privilege escalation",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet"), `${container}.securityContext.allowPrivilegeEscalation`, undefined),
  ],
  [
    "stops dropping capabilities",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet"), `${container}.securityContext.capabilities.drop`, []),
  ],
  [
    "adds a capability",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet"), `${pod}.initContainers.0.securityContext.capabilities.add`, ["SYS_ADMIN"]),
  ],
  ["enables hostPID", "nothing-privileged", (stack) => set(find(stack, "DaemonSet"), `${pod}.hostPID`, true)],
  [
    "mounts the host's root file system",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet"), `${pod}.volumes.2.hostPath.path`, "/"),
  ],
  [
    "mounts the container runtime socket",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet"), `${pod}.volumes.2.hostPath.path`, "/run/containerd/containerd.sock"),
  ],
  [
    "enables hostNetwork for another workload",
    "nothing-privileged",
    (stack) =>
      void stack.push(
        createResource("kubernetes:apps/v1:Deployment", { spec: { template: { spec: { hostNetwork: true } } } }),
      ),
  ],
  [
    "gives a Deployment the labels and spec of the cache",
    "nothing-privileged",
    (stack) => {
      const { metadata, spec } = find(stack, "DaemonSet", "cache").props;
      stack.push(createResource("kubernetes:apps/v1:Deployment", { metadata, spec }));
    },
  ],
  [
    "lets the cache run as root",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet", "cache"), `${pod}.securityContext.runAsNonRoot`, false),
  ],
  [
    "lets the cache's container run as root",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet", "cache"), `${container}.securityContext.runAsNonRoot`, false),
  ],
  [
    "mounts a hostPath volume in the cache",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet", "cache"), `${pod}.volumes.0.hostPath`, { path: "/var/lib" }),
  ],
  [
    "opens a host port in the cache",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet", "cache"), `${container}.ports`, [{ containerPort: 8080 }]),
  ],
  [
    "gives the cache the agents' capabilities",
    "nothing-privileged",
    (stack) => set(find(stack, "DaemonSet", "cache"), `${container}.securityContext.capabilities.add`, ["CHOWN"]),
  ],
  [
    "stores the gossip key in a ConfigMap",
    "no-plain-secrets",
    (stack) => set(find(stack, "ConfigMap"), "data.extra", JSON.stringify({ encrypt: gossipKey })),
  ],
  [
    "stores a token in a ConfigMap",
    "no-plain-secrets",
    (stack) =>
      set(
        find(stack, "ConfigMap"),
        "data.extra",
        `{"acl":{"tokens":{"agent":"f1c70e5a-0000-4000-8000-00000000a9e7"}}}`,
      ),
  ],
  [
    "stores a private key in a ConfigMap",
    "no-plain-secrets",
    (stack) =>
      set(find(stack, "ConfigMap"), "data.key", "-----BEGIN EC PRIVATE KEY-----\nMHcC\n-----END EC PRIVATE KEY-----\n"),
  ],
  [
    "stores a private key in a ConfigMap's binaryData",
    "no-plain-secrets",
    (stack) =>
      set(find(stack, "ConfigMap"), "binaryData", {
        key: Buffer.from("-----BEGIN PRIVATE KEY-----").toString("base64"),
      }),
  ],
  [
    "stores a generated secret with no recognizable format in a ConfigMap",
    "no-plain-secrets",
    (stack) => {
      stack.push(
        createResource("random:index/randomPassword:RandomPassword", { result: "correct horse battery" }, "word"),
      );
      set(find(stack, "ConfigMap"), "data.extra", "word = correct horse battery");
    },
  ],
  [
    "passes a token as an argument",
    "no-plain-secrets",
    (stack) => set(find(stack, "DaemonSet"), `${container}.args`, ["-token=f1c70e5a-0000-4000-8000-00000000a9e7"]),
  ],
  [
    "passes a token in the environment",
    "no-plain-secrets",
    (stack) => set(find(stack, "DaemonSet"), `${container}.env`, [{ name: "CONSUL_HTTP_TOKEN", value: "secret" }]),
  ],
  [
    "stores user data in plaintext in the state",
    "no-plain-secrets",
    (stack) => void Object.assign(find(stack, "Instance"), { additionalSecretOutputs: [] }),
  ],
  [
    "passes user data without pulumi.secret",
    "no-plain-secrets",
    (stack) => void Object.assign(find(stack, "Instance"), { secretInputs: [] }),
  ],
  [
    "passes a Secret's data without pulumi.secret",
    "no-plain-secrets",
    (stack) => void Object.assign(find(stack, "Secret"), { secretInputs: [] }),
  ],
  ["unprotects a disk", "protected-in-prod", (stack) => void (find(stack, "EcsDisk").protect = false)],
  ["unprotects a server", "protected-in-prod", (stack) => void (find(stack, "Instance").protect = false)],
  [
    "unprotects the CA key",
    "protected-in-prod",
    (stack) => void (find(stack, "PrivateKey", "-ca-key-").protect = false),
  ],
  [
    "uses an ECS image family",
    "pinned-versions",
    (stack) => set(find(stack, "Instance"), "imageId", "ubuntu_24_04_x64"),
  ],
  [
    "uses the latest tag",
    "pinned-versions",
    (stack) => set(find(stack, "DaemonSet"), `${container}.image`, "hashicorp/consul:latest"),
  ],
  [
    "uses a floating version tag",
    "pinned-versions",
    (stack) => set(find(stack, "DaemonSet"), `${container}.image`, "hashicorp/consul:1.22"),
  ],
  [
    "uses an untagged image",
    "pinned-versions",
    (stack) => set(find(stack, "DaemonSet"), `${container}.image`, "registry:5000/consul"),
  ],
  [
    "exposes the UI through an Ingress",
    "no-ui-ingress-in-prod",
    (stack) => void stack.push(createResource("kubernetes:networking.k8s.io/v1:Ingress", {})),
  ],
  [
    "exposes the UI through an HTTPRoute",
    "no-ui-ingress-in-prod",
    (stack) => void stack.push(createResource("kubernetes:gateway.networking.k8s.io/v1:HTTPRoute", {})),
  ],
  [
    "disables hostNetwork for the agents",
    "agents-on-every-node",
    (stack) => set(find(stack, "DaemonSet"), `${pod}.hostNetwork`, false),
  ],
  [
    "makes the agents use the host's DNS resolver",
    "agents-on-every-node",
    (stack) => set(find(stack, "DaemonSet"), `${pod}.dnsPolicy`, "ClusterFirst"),
  ],
  [
    "adds a nodeSelector to the agents",
    "agents-on-every-node",
    (stack) => set(find(stack, "DaemonSet"), `${pod}.nodeSelector`, { pool: "apps" }),
  ],
  [
    "keeps agents off tainted nodes",
    "agents-on-every-node",
    (stack) => set(find(stack, "DaemonSet"), `${pod}.tolerations`, [{ key: "a", operator: "Exists" }]),
  ],
  [
    "restricts the agents by node affinity",
    "agents-on-every-node",
    (stack) =>
      set(
        find(stack, "DaemonSet"),
        `${pod}.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms`,
        [{ matchExpressions: [{ key: "pool", operator: "In", values: ["apps"] }] }],
      ),
  ],
];

/** Changes that resemble a violation but are allowed. */
const allowedChanges: [name: string, change: Change][] = [
  [
    "five servers across three zones",
    (stack) => {
      for (const [n, zone] of [
        ["4", "cn-hangzhou-h"],
        ["5", "cn-hangzhou-i"],
      ] as const) {
        const server = find(stack, "Instance");
        stack.push({ ...server, name: `consul-consul-${n}`, props: { ...server.props, availabilityZone: zone } });
      }
    },
  ],
  [
    "an internal load balancer",
    (stack) => {
      set(find(stack, "Service"), "spec.type", "LoadBalancer");
      set(find(stack, "Service"), "metadata.annotations", intranet);
    },
  ],
  [
    "an egress rule for 0.0.0.0/0",
    (stack) => {
      set(find(stack, "SecurityGroupRule"), "type", "egress");
      set(find(stack, "SecurityGroupRule"), "cidrIp", "0.0.0.0/0");
    },
  ],
  [
    "a drop rule for 0.0.0.0/0",
    (stack) => {
      set(find(stack, "SecurityGroupRule"), "policy", "drop");
      set(find(stack, "SecurityGroupRule"), "cidrIp", "0.0.0.0/0");
    },
  ],
  ["additional encrypted disks", (stack) => set(find(stack, "Instance"), "dataDisks", [{ size: 20, encrypted: true }])],
  [
    "a certificate whose last line looks like a gossip key",
    (stack) =>
      set(
        find(stack, "ConfigMap"),
        "data.ca",
        `-----BEGIN CERTIFICATE-----\nMIIB\n${gossipKey}\n-----END CERTIFICATE-----\n`,
      ),
  ],
  [
    "a public key",
    (stack) =>
      set(find(stack, "ConfigMap"), "data.key", "-----BEGIN PUBLIC KEY-----\nMFkw\n-----END PUBLIC KEY-----\n"),
  ],
  [
    "a token from a Secret",
    (stack) =>
      set(find(stack, "DaemonSet"), `${container}.env`, [
        { name: "CONSUL_HTTP_TOKEN", valueFrom: { secretKeyRef: { name: "a", key: "token" } } },
      ]),
  ],
  [
    "the path of a token file",
    (stack) =>
      set(find(stack, "DaemonSet"), `${container}.env`, [
        { name: "CONSUL_HTTP_TOKEN_FILE", value: "/consul/secrets/token" },
      ]),
  ],
  ["a custom ECS image", (stack) => set(find(stack, "Instance"), "imageId", "m-bp1example00000000000")],
  [
    "an image from another registry that is pinned by digest",
    (stack) => set(find(stack, "DaemonSet"), `${container}.image`, `registry:5000/consul@sha256:${"0".repeat(64)}`),
  ],
  [
    "unrelated resources",
    (stack) =>
      void stack.push(
        createResource("kubernetes:batch/v1:CronJob", {}),
        createResource("alicloud:vpc/network:Network", {}),
      ),
  ],
];

describe("the policy pack", () => {
  for (const environment of environments) {
    it(`reports no violations for the ${environment} stack`, async () => {
      const { resources, config } = await runCommittedStack(environment);
      const settings = readStackSettings((key) => config[`consul:${key}`]);

      deepEqual(findViolations(resources.map(toPolicyResource), settings), []);
    });
  }

  for (const [name, rule, change] of violatingChanges) {
    it(`reports only ${rule} for a change that ${name}`, async () => {
      const stack = await copyProdStack();
      change(stack);
      deepEqual(listViolatedRules(stack, prod), [rule]);
    });
  }

  for (const [name, change] of allowedChanges) {
    it(`allows ${name}`, async () => {
      const stack = await copyProdStack();
      change(stack);
      deepEqual(findViolations(stack, prod), []);
    });
  }

  it("has a unique name and a test case for every rule", () => {
    const ruleNames = rules.map(({ name }) => name);
    const testedRules = new Set(violatingChanges.map(([, rule]) => rule));

    deepEqual(
      ruleNames.filter((name) => !testedRules.has(name)),
      // Only the engine runs advisory rules: see test/program/policy-pack.test.ts.
      ["no-config-overrides"],
    );
    equal(new Set(ruleNames).size, rules.length);
  });

  it("enforces zone spread, protection and the Ingress ban only in prod", async () => {
    const stack = await copyProdStack();
    for (const resource of stack) {
      resource.protect = false;
      if (resource.type.endsWith(":Instance")) resource.props.availabilityZone = "cn-hangzhou-h";
    }
    stack.push(createResource("kubernetes:networking.k8s.io/v1:Ingress", {}));

    deepEqual(findViolations(stack, dev), []);
    deepEqual(listViolatedRules(stack, prod).sort(), [
      "no-ui-ingress-in-prod",
      "protected-in-prod",
      "servers-spread-over-zones",
    ]);
  });

  it("allows optional metadata tokens if the setting opts out, but still rejects unset httpTokens", async () => {
    const stack = await copyProdStack();
    const settings = { ...prod, metadataTokens: "optional" };

    for (const httpTokens of ["optional", "required"]) {
      set(find(stack, "Instance"), "httpTokens", httpTokens);
      deepEqual(findViolations(stack, settings), []);
    }

    set(find(stack, "Instance"), "httpTokens", undefined);
    deepEqual(listViolatedRules(stack, settings), ["metadata-tokens"]);
  });

  it("requires protection only for the signing CA, not for earlier or later generations", async () => {
    const stack = await copyProdStack();
    const rotated = { ...prod, caGeneration: 2 };
    const createCaKey = (generation: number, protect: boolean) => ({
      ...find(stack, "PrivateKey", "-ca-key-1"),
      name: `consul-trust-ca-key-${generation}`,
      protect,
    });

    deepEqual(findViolations([createCaKey(1, false), createCaKey(2, true)], rotated), []);
    deepEqual(listViolatedRules([createCaKey(1, true), createCaKey(2, false)], rotated), ["protected-in-prod"]);
    deepEqual(listViolatedRules([createCaKey(1, false), createCaKey(2, true)], prod), ["protected-in-prod"]);
  });

  it("counts server pods and requires them to be spread across zones in prod", () => {
    const createStatefulSet = (replicas: number, topologySpreadConstraints?: unknown[]) =>
      createResource("kubernetes:apps/v1:StatefulSet", {
        metadata: { labels: { "app.kubernetes.io/component": "server" } },
        spec: { replicas, template: { spec: { topologySpreadConstraints } } },
      });
    const zoneSpread = [{ topologyKey: "topology.kubernetes.io/zone" }];

    deepEqual(listViolatedRules([createStatefulSet(3, zoneSpread)], prod), []);
    deepEqual(listViolatedRules([createStatefulSet(3)], dev), []);
    deepEqual(listViolatedRules([createStatefulSet(3)], prod), ["servers-spread-over-zones"]);
    deepEqual(listViolatedRules([createStatefulSet(2)], dev), ["odd-number-of-servers"]);
  });
});

describe("readStackSettings", () => {
  it("reads settings from JSON-encoded blocks", () => {
    const config = {
      environment: "dev",
      servers: '{"metadataTokens":"optional"}',
      agents: '{"extraConfig":{}}',
      certificates: '{"caGeneration":2}',
    };

    deepEqual(
      readStackSettings((key) => config[key]),
      {
        environment: "dev",
        metadataTokens: "optional",
        caGeneration: 2,
        extraConfig: { server: undefined, agent: {} },
      },
    );
  });

  it("applies defaults if nothing is set", () => {
    deepEqual(
      readStackSettings(() => undefined),
      { environment: "", metadataTokens: "", caGeneration: 1, extraConfig: { server: undefined, agent: undefined } },
    );
  });
});
