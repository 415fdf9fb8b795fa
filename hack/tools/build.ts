import { join } from "path";
import { buildGoTool, consulTool, craneTool, GoTool, readGoToolVersion } from "../../cli/tools/go-build";
import { Progress } from "../../cli/tools/progress";

/** A third-party program that is built from source with Go. */
export type Tool =
  | "consul"
  | "consul-previous"
  | "kube-apiserver"
  | "kube-controller-manager"
  | "kube-scheduler"
  | "kwok"
  | "coredns"
  | "coredns-oldest"
  | "promtool"
  | "compose"
  | "actionlint"
  | "crane"
  | "porcupine"
  | "consul-template"
  | "consul-fields";

type Recipe = Omit<GoTool, "name">;

const inModule = (name: string) => join(__dirname, name);

const kubernetesRecipe = (name: string): Recipe => ({
  moduleDir: inModule("kubernetes"),
  package: `k8s.io/kubernetes/cmd/${name}`,
  versionVariable: "k8s.io/component-base/version.gitVersion",
});

const recipes: Readonly<Record<Tool, Recipe>> = {
  consul: consulTool,
  "consul-previous": { moduleDir: inModule("consul-previous"), package: "github.com/hashicorp/consul" },
  "kube-apiserver": kubernetesRecipe("kube-apiserver"),
  "kube-controller-manager": kubernetesRecipe("kube-controller-manager"),
  "kube-scheduler": kubernetesRecipe("kube-scheduler"),
  kwok: { moduleDir: inModule("kwok"), package: "sigs.k8s.io/kwok/cmd/kwok" },
  coredns: { moduleDir: inModule("coredns"), package: "github.com/coredns/coredns", main: "main.go" },
  "coredns-oldest": { moduleDir: inModule("coredns-oldest"), package: "github.com/coredns/coredns", main: "main.go" },
  // Omits service discovery, which pulls in every cloud's SDK, except for Consul's, which docs/monitoring.md uses.
  promtool: {
    moduleDir: inModule("promtool"),
    package: "github.com/prometheus/prometheus/cmd/promtool",
    tags: "remove_all_sd,enable_consul_sd",
  },
  compose: { moduleDir: inModule("compose"), package: "github.com/compose-spec/compose-go/v2/cmd" },
  crane: craneTool,
  actionlint: { moduleDir: inModule("actionlint"), package: "github.com/rhysd/actionlint/cmd/actionlint" },
  // Porcupine is a library. main.go defines the model that it checks.
  porcupine: { moduleDir: inModule("porcupine"), package: "github.com/anishathalye/porcupine", main: "main.go" },
  // Its output is committed.
  "consul-fields": {
    moduleDir: inModule("consul-fields"),
    package: "github.com/hashicorp/consul/api",
    main: "main.go",
  },
  "consul-template": { moduleDir: inModule("consul-template"), package: "github.com/hashicorp/consul-template" },
};

/** Builds a tool, or takes it from the cache. @returns the path of the binary */
export function buildTool(name: Tool, progress?: Progress, downloadTimeoutMs?: number): Promise<string> {
  return buildGoTool({ ...recipes[name], name }, progress, downloadTimeoutMs);
}

/** Returns the pinned version of a tool, such as 1.14.11. */
export function readToolVersion(name: Tool): string {
  return readGoToolVersion({ ...recipes[name], name });
}

if (require.main === module) {
  const [tool = ""] = process.argv.slice(2);
  if (!Object.hasOwn(recipes, tool)) {
    console.error(`usage: node --require sucrase/register/ts hack/tools/build.ts ${Object.keys(recipes).join("|")}`);
    process.exit(2);
  }

  buildTool(tool as Tool, (line) => console.error(line)).then(console.log, (error: unknown) => {
    console.error(error instanceof Error ? error.message : error);
    process.exit(1);
  });
}
