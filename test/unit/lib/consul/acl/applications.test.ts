import { deepEqual, equal, match } from "assert/strict";
import { deriveAccessorId } from "../../../../../lib/consul/acl/objects";
import { buildAppRules, buildGrantObjects, getGrantOwner } from "../../../../../lib/consul/acl/applications";
import { parseSettings, SettingsError } from "../../../../../settings";

const prodStack = { project: "consul", stack: "prod" };
const policyName = "app_59bf7e7e3a24831b_orders";

describe("buildAppRules", () => {
  it("grants an application its own services and keys, and discovery of all other services", () => {
    const rules = buildAppRules({
      services: ["orders", "orders-*"],
      kv: { read: ["config/application/", "config/orders/"], write: ["state/orders/"] },
      policy: 'query_prefix "" { policy = "read" }\n',
    });

    deepEqual(rules, [
      'service "orders" { policy = "write" }',
      'service_prefix "orders-" { policy = "write" }',
      'service_prefix "" { policy = "read" }',
      'node_prefix "" { policy = "read" }',
      'key_prefix "config/application/" { policy = "read" }',
      'key_prefix "config/orders/" { policy = "read" }',
      'key_prefix "state/orders/" { policy = "write" }',
      'query_prefix "" { policy = "read" }',
    ]);
  });

  it("emits one rule per prefix, since write access includes read access", () => {
    const rules = buildAppRules({ services: [], kv: { read: ["a/"], write: ["a/"] } });
    deepEqual(
      rules.filter((rule) => rule.startsWith("key_prefix")),
      ['key_prefix "a/" { policy = "write" }'],
    );
  });

  it("omits a read rule below a writable prefix, where it would take write access away", () => {
    const kv = { read: ["config/", "state/orders/today/"], write: ["state/"] };
    deepEqual(
      buildAppRules({ services: [], kv }).filter((rule) => rule.startsWith("key_prefix")),
      ['key_prefix "config/" { policy = "read" }', 'key_prefix "state/" { policy = "write" }'],
    );
  });

  it("adds the Spring preset to the explicit rules, without duplicates or loss of write access", () => {
    const kv = { read: ["config/application/"], write: ["config/order_api"] };
    deepEqual(buildAppRules({ services: ["order_api"], kv, preset: "spring" }), [
      'service "order_api" { policy = "write" }',
      'service "order-api" { policy = "write" }',
      'service "order-api-management" { policy = "write" }',
      'service_prefix "" { policy = "read" }',
      'node_prefix "" { policy = "read" }',
      'key_prefix "config/application/" { policy = "read" }',
      'key_prefix "config/application," { policy = "read" }',
      'key "config/application.yml" { policy = "read" }',
      'key "config/application.yaml" { policy = "read" }',
      'key "config/application.properties" { policy = "read" }',
      'key_prefix "config/order_api" { policy = "write" }',
    ]);
  });
});

describe("buildGrantObjects", () => {
  it("returns a policy and one token per valid secret, each labelled with the owning stack", () => {
    const secrets = ["f1c70e5a-0000-4000-8000-000000000001", "f1c70e5a-0000-4000-8000-000000000002"];
    const objects = buildGrantObjects(prodStack, [{ name: "orders", rules: ['node_prefix "" {}'], secrets }]);
    deepEqual(
      objects.map(({ file }) => file),
      [`policy.${policyName}.json`, ...secrets.map((secret) => `token.${deriveAccessorId(secret)}.json`)],
    );

    const [policy, ...tokens] = objects.map(({ content }) => JSON.parse(content) as Record<string, unknown>);
    const description = "orders, stack prod, project consul [consul-alicloud:apps:59bf7e7e3a24831b]";
    deepEqual([policy?.Name, policy?.Description], [policyName, description]);
    for (const { Description, Policies } of tokens) {
      deepEqual([Description, Policies], [description, [{ Name: policyName }]]);
    }
  });

  it("uses distinct policy names and owner labels for stacks and projects with similar names", () => {
    const stacks = [
      ["consul", "prod"],
      ["platform", "prod"],
      ["consul", "prod.eu"],
      ["consul", "prod_eu"],
      ["consul", "prod-eu"],
      ["consul", "prod-cluster-b"],
      ["consul-prod", "eu"],
    ].map(([project = "", stack = ""]) => ({ project, stack }));
    const policies = stacks.map(
      (stackName) => buildGrantObjects(stackName, [{ name: "orders", rules: [], secrets: [] }])[0]?.file,
    );

    equal(new Set(policies).size, stacks.length);
    equal(new Set(stacks.map(getGrantOwner)).size, stacks.length);
    for (const file of policies) {
      match(file ?? "", /^policy\.[A-Za-z0-9\-_]{1,128}\.json$/, "a valid Consul policy name");
    }
  });
});

const prodSettings = {
  environment: "prod",
  version: "2.1.1",
  springDiscovery: "none",
  cluster: { context: "prod" },
  agents: { cache: { enabled: false } },
  servers: {
    platform: "ecs",
    vpcId: "vpc-1",
    imageId: "image-1",
    allowedCidrs: { nodes: ["10.16.0.0/16"] },
    nodes: [1, 2, 3].map((n) => ({
      name: `c-${n}`,
      zone: "cn-hangzhou-h",
      vswitchId: "vsw-1",
      address: `10.1.0.${n}`,
    })),
  },
};

function getValidationErrors(overrides: Record<string, unknown>): string[] {
  try {
    parseSettings({ ...prodSettings, ...overrides });
  } catch (error) {
    if (error instanceof SettingsError) return error.message.split("\n").slice(1);
    throw error;
  }
  return [];
}

describe("settings for applications, backups and monitoring", () => {
  const app = { name: "orders", namespace: "shop" };

  it("have defaults for everything except an application's name and namespace", () => {
    const { apps, backups, monitoring } = parseSettings({ ...prodSettings, apps: [app], backups: {}, monitoring: {} });
    deepEqual(apps?.[0], {
      ...app,
      services: [],
      kv: { read: [], write: [] },
      drainSeconds: 10,
      tokenGeneration: 1,
      revokeOldToken: false,
    });
    deepEqual(backups, {
      enabled: true,
      everyHours: 6,
      keep: 28,
      prefix: "consul/",
      bucketDays: 90,
      volumeSize: "20Gi",
    });
    deepEqual(monitoring, { scrape: true, rules: true, dashboard: true, labels: {} });
    equal(parseSettings(prodSettings).apps, undefined, "unlike an empty list, an unset list deploys nothing");
  });

  for (const [description, overrides, expected] of [
    ["a service named consul", { apps: [{ ...app, services: ["consul"] }] }, /apps\[0\]\.services\[0\]: "consul" - .*/],
    [
      "a service prefix that matches consul",
      { apps: [{ ...app, services: ["con*"] }] },
      /services\[0\]: "con\*" - .*does not match the reserved services consul and/,
    ],
    ["a wildcard for all services", { apps: [{ ...app, services: ["*"] }] }, /services\[0\]: "\*" - /],
    [
      "ACL rules injected through a service name",
      { apps: [{ ...app, services: ['a" { policy'] }] },
      /services\[0\]: .*must be a service name or a prefix ending in/,
    ],
    [
      "a preset for a prefix that Spring turns into that of a reserved name",
      { apps: [{ ...app, preset: "spring", services: ["consul_*"] }] },
      /services\[0\]: .*reserved service consul-\*/,
    ],
    [
      "a preset for logins that may register nothing",
      {
        logins: {
          apiServer: "https://10.0.0.1:6443",
          namespaces: [{ namespace: "shop", preset: "spring", services: [] }],
        },
      },
      /namespaces\[0\]\.services: .*must list a service with `preset`/,
    ],
    [
      "an API server with an impossible port",
      { logins: { apiServer: "https://10.0.0.1:66443", namespaces: [] } },
      /logins\.apiServer: .*must be the URL/,
    ],
    [
      "an API server that ECS servers cannot resolve",
      { logins: { apiServer: "https://kubernetes.default.svc", namespaces: [] } },
      /logins\.apiServer: .*resolves only inside Kubernetes/,
    ],
    [
      "a wildcard for all keys",
      { apps: [{ ...app, kv: { read: ["*"] } }] },
      /kv\.read\[0\]: "\*" - must be a literal prefix/,
    ],
    ["a variable in a KV prefix", { apps: [{ ...app, kv: { read: ["config/${name}/"] } }] }, /or variable/],
    ["a wildcard that covers the reserved keys", { apps: [{ ...app, kv: { write: ["consul*"] } }] }, /reserved prefix/],
    [
      "a policy that does not parse, by its entry and its line",
      { apps: [app, { name: "b", policy: 'acl = "read"\nkey "a" { policy = write }' }] },
      /apps\[1\]\.policy: .* - must be Consul ACL rules in HCL or JSON: line 2/,
    ],
    [
      "a policy that repeats a field, as Consul 1.20 does",
      { apps: [{ ...app, policy: 'acl = "read"\nacl = "write"' }] },
      /line 2: acl is set twice\. Keep one/,
    ],
    [
      "a preset for an application named consul",
      { apps: [{ ...app, preset: "spring", name: "consul" }] },
      /apps\[0\]\.name: .*reserved service consul\./,
    ],
    [
      "a preset for a name that Spring turns into a reserved one",
      { apps: [{ ...app, preset: "spring", services: ["consul_members"] }] },
      /services\[0\]: .*reserved service consul-members/,
    ],
    [
      "a preset for logins whose service names are unknown",
      { logins: { apiServer: "https://10.0.0.1:6443", namespaces: [{ namespace: "shop", preset: "spring" }] } },
      /namespaces\[0\]\.preset: .*requires `serviceAccounts` or `services`/,
    ],
    ["an empty KV prefix", { apps: [{ ...app, kv: { read: [""] } }] }, /kv\.read\[0\]: "" - must be a KV prefix/],
    ["a KV prefix with a leading slash", { apps: [{ ...app, kv: { write: ["/a/"] } }] }, /kv\.write\[0\]: "\/a\/" - /],
    ["a quote in a KV prefix", { apps: [{ ...app, kv: { write: ['a" {}'] } }] }, /kv\.write\[0\]: /],
    ["a misspelled setting", { apps: [{ ...app, service: ["orders"] }] }, /apps\[0\]\.service: .* unknown setting/],
    [
      "a duplicate application name",
      { apps: [app, app] },
      /apps\[1\]\.name: "orders" - must be unique: already used by apps\[0\]\.name/,
    ],
    [
      "a reserved application name",
      { apps: [{ ...app, name: "consul-metrics" }] },
      /apps\[0\]\.name: .*must not .* start with "consul-"/,
    ],
    [
      "applications without a cluster",
      { apps: [app], cluster: undefined, agents: undefined },
      /apps\[0\]\.namespace: .*consul:cluster/,
    ],
    [
      "monitoring without a cluster",
      { monitoring: {}, cluster: undefined, agents: undefined },
      /monitoring: .*cluster/,
    ],
    [
      "an unsupported backup interval",
      { backups: { everyHours: 5 } },
      /backups\.everyHours: 5 - must be one of 1, 2, 3/,
    ],
    ["an invalid bucket name", { backups: { bucket: "My_Bucket" } }, /backups\.bucket: "My_Bucket" - /],
    [
      "a backup prefix without a trailing slash",
      { backups: { prefix: "consul" } },
      /backups\.prefix: "consul" - .*slash/,
    ],
    [
      "backups without servers",
      { backups: {}, servers: undefined, serversStack: "o/consul/prod" },
      /backups: .*servers/,
    ],
  ] as const) {
    it(`reject ${description}`, () => {
      const errors = getValidationErrors(overrides);

      equal(errors.length, 1, errors.join("\n"));
      match(errors[0] ?? "", expected);
    });
  }
});
