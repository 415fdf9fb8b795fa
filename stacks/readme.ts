import * as pulumi from "@pulumi/pulumi";
import { getStackReference } from "../components/pulumi/stack-reference";
import type { Settings } from "../settings";
import type { ConsulOutputs } from "./outputs";

interface Guidance {
  /** Markdown that Pulumi Cloud shows on the stack's page (docs/contributing/assumptions/pulumi.md). */
  readonly readme: pulumi.Output<string>;
  /** Pulumi prints the outputs in alphabetical order, so this one is on the last screen of an update. */
  readonly verify: pulumi.Output<string>;
}

/** Adds the outputs that tell an operator what to run. */
export function withReadme(outputs: ConsulOutputs, { exportSecrets }: Settings): ConsulOutputs & Guidance {
  const stack = getStackReference();
  const { environment, datacenter, consulVersion, serverNames, serverUrls } = outputs;
  const summary = pulumi.output({ environment, datacenter, consulVersion, serverNames, serverUrls });
  const showToken = exportSecrets
    ? `pulumi stack output managementToken --show-secrets -s ${stack}`
    : `npx consul-alicloud secret managementToken --stack ${stack}`;

  const readme = summary.apply((cluster) =>
    [
      `# Consul ${cluster.datacenter} (${cluster.environment})`,
      "",
      `Consul ${cluster.consulVersion}. Servers:`,
      "",
      ...cluster.serverUrls.map((url, i) => `- ${cluster.serverNames[i] ?? "server"}: ${url}`),
      "",
      "| Task | Command, inside the project |",
      "| --- | --- |",
      `| Check health | \`npx consul-alicloud status ${stack}\` |`,
      `| List due maintenance | \`npx consul-alicloud due ${stack}\` |`,
      `| Open the UI | \`npx consul-alicloud ui ${stack}\` |`,
      `| Collect a debug bundle | \`npx consul-alicloud debug ${stack}\` |`,
      `| Show the management token | \`${showToken}\` |`,
      `| Change a setting | Edit \`Pulumi.${pulumi.getStack()}.yaml\`, then \`pulumi up -s ${stack} --suppress-outputs\` |`,
      "",
    ].join("\n"),
  );

  const verify = pulumi.output(`To test the deployment, run: npx consul-alicloud verify ${stack}`);
  return { ...outputs, readme, verify };
}
