import type { V1Deployment, V1PodSpec } from "@kubernetes/client-node";
import { ok } from "assert/strict";
import { parse } from "yaml";
import { readProjectFile } from "../project/project-files";

export function getPodSpec(deployment: object | undefined): V1PodSpec {
  const spec = (deployment as V1Deployment | undefined)?.spec?.template.spec;
  ok(spec, "there is no Deployment");
  return spec;
}

/** The pod of the Deployment that the manual offers for a cluster without the label, for another application name. */
export function readManualPod(app: string): V1PodSpec {
  const manifest = readProjectFile("examples/plain/deployment.yaml");
  return getPodSpec(parse(manifest.replaceAll("orders", app)) as object);
}

/** The fields that connect a pod's first container to Consul. */
export function pickConnection({ readinessGates, terminationGracePeriodSeconds, containers }: V1PodSpec) {
  const { envFrom, env, lifecycle, startupProbe } = containers[0] ?? {};
  return { readinessGates, terminationGracePeriodSeconds, envFrom, env, lifecycle, startupProbe };
}
