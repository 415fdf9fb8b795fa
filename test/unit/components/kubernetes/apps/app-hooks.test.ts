import { deepEqual, doesNotMatch } from "assert/strict";
import { parse } from "yaml";
import { ContainerHooks, InitContainer } from "../../../../../components/kubernetes/apps/app-access";
import {
  buildHookVariables,
  buildInitContainer,
  containerHooks,
} from "../../../../../components/kubernetes/apps/app-hooks";
import { readProjectFile } from "../../../../support/project/project-files";

/** Parses the manual's YAML block that starts with a key. */
function readManifest(key: string): unknown {
  const blocks = readProjectFile("docs/reference/controller.md").split(/```(?:yaml\n)?/);
  return parse(blocks.find((block) => block.startsWith(`${key}:`)) ?? "");
}

describe("the hooks of an application's container", () => {
  it("are the same in the manual as in the output", () => {
    const { lifecycle, startupProbe, livenessProbe } = readManifest("envFrom") as ContainerHooks;
    const { initContainers } = readManifest("initContainers") as { initContainers: InitContainer[] };
    const kubernetesDefaults = { failureThreshold: 3 };

    deepEqual({ lifecycle, startupProbe, livenessProbe: { ...kubernetesDefaults, ...livenessProbe } }, containerHooks);
    deepEqual(initContainers[0]?.command, buildInitContainer([]).command);
  });

  it("have no text that Kubernetes would rewrite in a variable", () => {
    doesNotMatch(JSON.stringify(buildHookVariables()), /\$\$|\$\([A-Z_]+\)/);
  });
});
