import * as pulumi from "@pulumi/pulumi";
import type { ConsulOutputs } from "./outputs";

/** Adds the `readme` output: Markdown that Pulumi Cloud shows on the stack's page (docs/facts/pulumi.md). */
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
      "| what you want | in a clone of the program |",
      "| --- | --- |",
      `| how the servers are | \`npm run status -- ${stack}\` |`,
      `| what is due | \`npm run due -- ${stack}\` |`,
      `| the UI | \`npm run ui -- ${stack}\` |`,
      `| logs and state in one file | \`npm run debug -- ${stack}\` |`,
      `| the token of operators | \`pulumi stack output managementToken --show-secrets -s ${stack}\` |`,
      `| a change | edit \`Pulumi.${stack}.yaml\`, then \`pulumi up -s ${stack}\` |`,
      "",
    ].join("\n"),
  );

  return { ...outputs, readme };
}
