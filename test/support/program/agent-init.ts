import { execFileSync } from "child_process";
import { userInfo } from "os";
import { runFixture } from "../../../cli/offline/fixtures";
import { listResources } from "./resources";

interface DaemonSetSpec {
  readonly template: { readonly spec: { readonly initContainers?: { name: string; command: string[] }[] } };
}

/** Runs the script of the agents' init container, as a stack with `existing` servers and no migration has it. */
export async function prepareAgentData(directory: string, nodeName: string): Promise<void> {
  const run = await runFixture("existing", undefined, undefined, {
    "consul:environment": "prod",
    "consul:datacenter": "dc1",
    "consul:version": "1.14.11",
    "consul:cluster": JSON.stringify({ context: "prod" }),
    "consul:servers": JSON.stringify({ platform: "existing", addresses: ["10.0.0.1"] }),
    "consul:agents": JSON.stringify({ cache: { enabled: false }, controller: { enabled: false } }),
  });
  const container = listResources(run, "DaemonSet")
    .flatMap(({ inputs }) => (inputs.spec as DaemonSetSpec).template.spec.initContainers ?? [])
    .find(({ name }) => name === "prepare-data");

  const [shell = "", ...args] = container?.command.slice(0, -2) ?? [];
  const { uid, gid } = userInfo();
  execFileSync(shell, [...args, directory, `${uid}:${gid}`], { env: { ...process.env, NODE_NAME: nodeName } });
}
