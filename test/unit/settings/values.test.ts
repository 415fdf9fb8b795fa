import { deepEqual, equal, match } from "assert/strict";
import { parseSettings } from "../../../settings";
import { mistakesIn } from "../../support/settings-errors";

type Tree = Record<string, unknown>;

const server = (n: number) => ({
  name: `consul-${n}`,
  zone: "cn-hangzhou-h",
  vswitchId: "vsw-1",
  address: `10.16.190.${n + 10}`,
});

const good = (agents: unknown, servers: Tree = {}, more: Tree = {}): Tree => ({
  environment: "prod",
  cluster: { ackClusterId: "c1" },
  servers: {
    platform: "ecs",
    vpcId: "vpc-1",
    imageId: "image-1",
    nodes: [server(1), server(2), server(3)],
    allowedCidrs: { nodes: ["10.16.0.0/16"] },
    ...servers,
  },
  agents,
  ...more,
});

/** What Kubernetes is given for a request of the agents; undefined where the request is refused. */
function request(kind: "cpu" | "memory", value: unknown): string | undefined {
  const given = good({ resources: { requests: { [kind]: value }, limits: { memory: "100Gi" } } });
  if (mistakesIn(given) !== "") return undefined;
  const { agents } = parseSettings(given);
  return agents?.platform === "kubernetes" ? agents.resources.requests[kind] : undefined;
}

describe("quantities are those of Kubernetes", () => {
  it("takes every form, as text and as a number", () => {
    for (const cpu of [1, 0.5, 2, "1", "0.5", ".5", "1.", "500m", "250000u", "1e0"]) {
      equal(request("cpu", cpu), String(cpu));
    }
    const sizes = ["128Mi", "0.5Gi", "512M", "1G", "524288k", "524288Ki", "536870912", 536870912, "128e6", "128E6"];
    for (const memory of sizes) equal(request("memory", memory), String(memory));
  });

  it("refuses what Kubernetes refuses, and what is a slip", () => {
    for (const cpu of ["", "1 ", "one", "-1", -1, 0, "512M", "1Gi", "1c", true]) equal(request("cpu", cpu), undefined);
    const slips = [40, "40", "40m", "512MB", "512mb", "512mi", "512K", "1 Gi", "1,5Gi", "Gi", "0"];
    for (const memory of slips) equal(request("memory", memory), undefined, String(memory));
  });

  it("holds the request against the limit, in whatever units", () => {
    const limited = (memory: string, limit: string) =>
      mistakesIn(good({ resources: { requests: { memory }, limits: { memory: limit } } }));
    equal(limited("1000Mi", "1049M"), "");
    match(limited("1000Mi", "1048M"), /^agents\.resources\.limits\.memory: at least requests\.memory/);
  });
});

describe("tolerations are those of Kubernetes", () => {
  const toleration = (given: Tree) => mistakesIn(good({ tolerations: [given] }));

  it("may end after a time", () => {
    equal(
      toleration({
        key: "node.kubernetes.io/unreachable",
        operator: "Exists",
        effect: "NoExecute",
        tolerationSeconds: 300,
      }),
      "",
    );
  });

  it("says what does not go together", () => {
    deepEqual(
      [
        toleration({ operator: "Exists", tolerationSeconds: 300 }),
        toleration({ key: "a", operator: "Exists", value: "b" }),
        toleration({ effect: "NoSchedule" }),
      ].map((line) => line.split(":")[0]),
      ["tolerationSeconds", "value", "operator"].map((key) => `agents.tolerations[0].${key}`),
    );
  });
});

describe("a value of another type is answered with how it is written", () => {
  const cases: readonly (readonly [Tree, string])[] = [
    [good({ recursors: "10.0.0.2" }), "agents.recursors: a list of IPv4 addresses, with a dash in front of each entry"],
    [
      good({ tolerations: { operator: "Exists" } }),
      "agents.tolerations: a list of tolerations, with a dash in front of each entry",
    ],
    [good({}, { tags: { cost: 12 } }), "servers.tags.cost: text, written in quotes"],
    [good({ podAnnotations: { on: true } }), "agents.podAnnotations.on: text, written in quotes"],
    [good(null), "agents: a platform: kubernetes or local, where an empty one is {}"],
    [good({}, {}, { backups: null }), "backups: a block of settings, where an empty one is {}"],
    [good({}, {}, { apps: null }), "apps: a list of applications, where an empty one is []"],
  ];
  for (const [given, message] of cases) it(message, () => equal(mistakesIn(given), message));
});
