import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { formatDocsPath } from "../../../lib/util/hints";
import { formatExamples, Subcommand } from "../../framework/command";
import { projectDir } from "../../project/paths";
import { defineReport } from "../../report/define-report";
import type { Environment } from "../../http-api/connection";
import type { AgentApi } from "./inspect-agents";

const description = `Inspect an existing Consul cluster and plan its migration. The cluster is not changed.

Reports blockers and what would not be preserved. Writes two stack files to start from: one that replaces your servers \
with new servers, and one that keeps your servers and adds agents. For servers older than 1.12, a third file creates a \
new cluster to restore a snapshot into. Each file lists its plan's blockers. An existing file is never overwritten.

Connects to every member to read its configuration. The token needs read access to agent, node, service, session, key, \
keyring, acl, peering and operator (${formatDocsPath("operations/migration.md#permissions")}). What cannot be read is \
reported as unknown.

Reads the same CONSUL_* environment variables as the consul CLI.`;

const examples = formatExamples(
  [
    "consul-alicloud adopt http://10.16.190.28:8500",
    "consul-alicloud adopt https://10.16.190.28:8501 --ca-file ca.pem --token-file token",
    "CONSUL_HTTP_ADDR=unix:///run/consul/http.sock consul-alicloud adopt --agent-api http:8500",
  ],
  "Exit code: 0 if the cluster was read, even if there are blockers; 2 if it could not be reached.",
);

function parseAgentApi(text: string): AgentApi {
  if (text === "none") return text;

  const [, scheme, port] = /^(https?):([1-9]\d*)$/.exec(text) ?? [];
  if (!(Number(port) <= 65535)) throw new InvalidArgumentError("Expected http:PORT, https:PORT or none.");
  return { scheme: scheme === "https" ? "https" : "http", port: Number(port) };
}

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
  return defineReport(
    () =>
      new Command("adopt")
        .summary("plan the migration of an existing Consul cluster")
        .description(description)
        .argument(
          "[address]",
          "HTTP API of one of the existing cluster's servers (default: CONSUL_HTTP_ADDR, or 127.0.0.1:8500)",
        )
        .option(
          "-s, --stack <name>",
          "write Pulumi.NAME.yaml and Pulumi.NAME-agents.yaml (default: the datacenter's name)",
          parseStackName,
        )
        .option("--token-file <file>", "file with an ACL token (default: CONSUL_HTTP_TOKEN_FILE or CONSUL_HTTP_TOKEN)")
        .option("--ca-file <file>", "the cluster's CA certificate, as PEM (default: CONSUL_CACERT)")
        .option("--ca-path <directory>", "directory of CA certificates (default: CONSUL_CAPATH)")
        .option("--client-cert <file>", "client certificate, as PEM (default: CONSUL_CLIENT_CERT)")
        .option("--client-key <file>", "key of the client certificate (default: CONSUL_CLIENT_KEY)")
        .option("--tls-server-name <name>", "name in the server's certificate (default: CONSUL_TLS_SERVER_NAME)")
        .option(
          "--agent-api <scheme:port>",
          "where the other members serve their API, such as http:8500, or none to skip them (default: as the server)",
          parseAgentApi,
        )
        .option("--timeout <seconds>", "timeout of each request", parseTimeout, 15)
        .option("--json", "print JSON, including the stack files")
        .addHelpText("after", examples),

    async ({ args: [address], options }) => {
      const { adoptCluster } = await import("./adopt");

      return adoptCluster(address, options, directory, environment);
    },
  );
}
