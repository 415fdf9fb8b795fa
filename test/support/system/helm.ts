import { execFile } from "child_process";
import { mkdtemp, rm, writeFile } from "fs/promises";
import { tmpdir } from "os";
import { join } from "path";
import { promisify } from "util";
import { parseAllDocuments } from "yaml";
import type { Manifest } from "./kube-objects";

export interface Release {
  /** Of the chart and the release, and therefore of the Deployment and its container. */
  readonly name: string;
  readonly namespace: string;
  readonly values: object;
}

/**
 * Renders the unedited chart from `helm create`, without its test pod. Contacts no cluster.
 *
 * @param helm the path from `findToolOrSkip(context, "helm")`
 * @returns the objects, each in the release's namespace, as `helm install` would create them
 */
export async function renderStarterChart(helm: string, { name, namespace, values }: Release): Promise<Manifest[]> {
  const directory = await mkdtemp(join(tmpdir(), "helm-"));
  const run = (...args: string[]) => promisify(execFile)(helm, args, { cwd: directory });

  try {
    await run("create", name);
    await writeFile(join(directory, "values.json"), JSON.stringify(values));
    const flags = ["--namespace", namespace, "--values", "values.json", "--skip-tests"];
    const { stdout } = await run("template", name, `./${name}`, ...flags);

    return parseAllDocuments(stdout)
      .map((document) => document.toJS() as Manifest)
      .map((object) => ({ ...object, metadata: { ...object.metadata, namespace } }));
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
