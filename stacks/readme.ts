import * as pulumi from "@pulumi/pulumi";
import type { ConsulOutputs } from "./outputs";

/** Adds the `readme` output: Markdown that Pulumi Cloud shows on the stack's page (docs/contributing/assumptions/pulumi.md). */
export function withReadme(outputs: ConsulOutputs): ConsulOutputs & { readme: pulumi.Output<string> } {
  const stack = pulumi.getStack();
  const { environment, datacenter, consulVersion, serverNames, serverUrls } = outputs;
  const summary = pulumi.output({ environment, datacenter, consulVersion, serverNames, serverUrls });

  const readme = summary.apply((cluster) =>
    [
      `# Consul ${cluster.datacenter} (${cluster.environment})`,
      "",
      `Consul ${cluster.consulVersion}. Servers:`,
      "",
      ...cluster.serverUrls.map((url, i) => `- ${cluster.serverNames[i] ?? "server"}: ${url}`),
      "",
      "| Task | Command, in a clone |",
      "| --- | --- |",
      `| Check health | \`npm run status -- ${stack}\` |`,
      `| List due maintenance | \`npm run due -- ${stack}\` |`,
      `| Open the UI | \`npm run ui -- ${stack}\` |`,
      `| Collect a debug bundle | \`npm run debug -- ${stack}\` |`,
      `| Show the management token | \`pulumi stack output managementToken --show-secrets -s ${stack}\` |`,
      `| Change a setting | Edit \`Pulumi.${stack}.yaml\`, then \`pulumi up -s ${stack}\` |`,
      "",
    ].join("\n"),
  );

  return { ...outputs, readme };
}
