import { chmodSync, writeFileSync } from "fs";
import { join } from "path";

/**
 * Writes a fake `pulumi` executable into a directory on PATH. It prints a stack's config, outputs and state, as the
 * real one does with --show-secrets.
 * @param script shell commands to run first
 */
export function fakePulumi(
  directory: string,
  config: Readonly<Record<string, string>>,
  outputs: Readonly<Record<string, unknown>>,
  script = "",
): void {
  const entries = Object.entries(config).map(([key, value]) => [key, { value, secret: false }]);
  const write = (name: string, text: string) => writeFileSync(join(directory, name), text, { mode: 0o600 });
  write("config.json", JSON.stringify(Object.fromEntries(entries)));
  write("outputs.json", JSON.stringify(outputs));

  const stack = {
    urn: "urn:pulumi:prod::consul::pulumi:pulumi:Stack::consul-prod",
    type: "pulumi:pulumi:Stack",
    outputs,
  };
  const instances = outputs.outputsVersion === undefined ? [] : listInstances(config);
  write("export.json", JSON.stringify({ deployment: { resources: [stack, ...instances] } }));

  const formatCase = (call: string, file: string) => `"${call}") cat '${join(directory, file)}' ;;`;
  const branches = [
    formatCase("config --json", "config.json"),
    formatCase("stack output", "outputs.json"),
    formatCase("stack export", "export.json"),
  ];
  const cases = `case "$1 $2" in ${branches.join(" ")} esac`;
  write("pulumi", `#!/bin/sh\n${script}\n${cases}\n`);
  chmodSync(join(directory, "pulumi"), 0o755);
}

/** With the IDs that the fake clouds give them. */
function listInstances(config: Readonly<Record<string, string>>): object[] {
  const { nodes = [] } = JSON.parse(config["consul:servers"] ?? "{}") as { nodes?: { name: string }[] };
  const type = "alicloud:ecs/instance:Instance";
  return nodes.map(({ name }) => ({ urn: `urn:pulumi:prod::consul::${type}::${name}`, type, id: `i-${name}` }));
}
