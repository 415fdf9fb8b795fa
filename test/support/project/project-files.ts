import { execFileSync } from "child_process";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { isMap, isSeq, parseDocument } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { contentsSettings, listStackNames } from "../../../cli/project/stack-file";
import { isUserPath } from "../../../hack/user-folders";

// The project's files as tests see them: without a user's folders and the settings that belong to those.

/** The files that git tracks, relative to the program. */
export function listTrackedFiles(): string[] {
  const output = execFileSync("git", ["ls-files", "-z"], { cwd: programDir, encoding: "utf8", maxBuffer: Infinity });

  return output.split("\0").filter((path) => path !== "" && !isUserPath(path));
}

/** Reads a file. If it is a stack file, the contents settings are removed. */
export function readProjectFile(name: string, project: string = programDir): string {
  const text = readFileSync(join(project, name), "utf8");

  return /^Pulumi\..+\.yaml$/.test(name) ? removeContentsSettings(text) : text;
}

/** Copies Pulumi.yaml and all stack files, without the contents settings. */
export function copyStackFiles(target: string, project: string = programDir): void {
  for (const name of ["Pulumi.yaml", ...listStackNames(project).map((stack) => `Pulumi.${stack}.yaml`)]) {
    writeFileSync(join(target, name), readProjectFile(name, project));
  }
}

const optionalAddOns = ["controller", "injection"] as const;

/** The blocks of consul:agents that deploy more than the agents. */
export const agentAddOns = ["cache", ...optionalAddOns] as const;

/** Removes the add-ons from copied stack files. They slow every update, so a test enables the one that it covers. */
export function removeAddOns(copy: string): void {
  for (const stack of listStackNames(copy)) {
    const file = join(copy, `Pulumi.${stack}.yaml`);
    const document = parseDocument(readFileSync(file, "utf8"));
    const agents = document.getIn(["config", "consul:agents"]);
    if (!isMap(agents) || !agentAddOns.some((addOn) => agents.has(addOn))) continue;

    // An earlier release may not have this setting, which is required now.
    if (agents.has("cache")) agents.set("cache", document.createNode({ enabled: false }));
    for (const addOn of optionalAddOns) agents.delete(addOn);
    agents.commentBefore = undefined;
    writeFileSync(file, document.toString({ lineWidth: 0, flowCollectionPadding: false }));
  }
}

function removeContentsSettings(text: string): string {
  const document = parseDocument(text);
  const config = document.get("config");
  if (!isMap(config)) return text;

  const apps = config.get("consul:apps");
  const removed: boolean[] = [
    ...contentsSettings.map((key) => config.delete(key)),
    // `pulumi config set --secret` adds these along with the first entry of consul:secretKeys.
    ...["encryptionsalt", "encryptedkey", "secretsprovider"].map((key) => document.delete(key)),
    ...(isSeq(apps) ? apps.items.map((app) => isMap(app) && app.delete("contents")) : []),
  ];

  return removed.includes(true) ? document.toString({ lineWidth: 0, flowCollectionPadding: false }) : text;
}
