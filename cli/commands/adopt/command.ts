import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { defineCommand, formatExamples, Subcommand } from "../../framework/command";
import { projectDir } from "../../project/paths";
import type { Environment } from "./connection";

const description = `Inspect an existing Consul cluster and plan its migration. The cluster is not changed.

Writes two stack files to start from: one that replaces your servers with new ones, and one that keeps your servers and \
adds agents. An existing file is never overwritten.

The token needs agent:read, node:read, service:read and operator:read. Without a token, the report says what could not \
be read.`;

const examples = formatExamples(
  [
    "consul-alicloud adopt http://10.16.190.28:8500",
    "consul-alicloud adopt https://10.16.190.28:8501 --ca-file ca.pem --token-file token",
  ],
  "Exit code: 0 if the cluster was read, 2 if it could not be reached.",
);

function parseStackName(text: string): string {
  if (!/^[\w.-]{1,90}$/.test(text)) {
    throw new InvalidArgumentError("A stack name may contain only letters, digits, hyphens, periods and underscores.");
  }
  return text;
}

function parseTimeout(text: string): number {
  const seconds = Number(text);
  if (!(seconds > 0 && seconds <= 3600)) throw new InvalidArgumentError("Expected seconds, at most 3600.");
  return seconds;
}

/** @param directory where the stack files are written */
export function createAdoptCommand(directory = projectDir, environment: Environment = process.env): Subcommand {
  return defineCommand(
    () =>
      new Command("adopt")
        .summary("plan the migration of an existing Consul cluster")
        .description(description)
        .argument("<address>", "HTTP API of one of its servers")
        .option(
          "-s, --stack <name>",
          "write Pulumi.NAME.yaml and Pulumi.NAME-agents.yaml (default: the datacenter's name)",
          parseStackName,
        )
        .option("--token-file <file>", "file with an ACL token (default: CONSUL_HTTP_TOKEN_FILE or CONSUL_HTTP_TOKEN)")
        .option("--ca-file <file>", "CA certificate for an https address, as PEM (default: CONSUL_CACERT)")
        .option("--tls-server-name <name>", "name in the server's certificate (default: CONSUL_TLS_SERVER_NAME)")
        .option("--timeout <seconds>", "timeout of each request", parseTimeout, 15)
        .option("--json", "print JSON, including both stack files")
        .addHelpText("after", examples),

    async ({ args: [address], options, write }) => {
      const { adoptCluster } = await import("./adopt");

      write(await adoptCluster(address, options, directory, environment));
      return 0;
    },
  );
}
