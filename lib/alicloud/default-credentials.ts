// The sources of the credentials library's default chain, in its order. The library's own chain also tries the sources
// that are not configured: it sends a request to the host "undefined", and reports every failure in one message.

import type { CredentialsProvider } from "@alicloud/credentials";
import { existsSync } from "fs";
import { homedir } from "os";
import { join } from "path";
import { enableProxy } from "./credentials-proxy";
import { CredentialsError } from "./errors";
import { redactUrls } from "./retry";

type CredentialsModule = typeof import("@alicloud/credentials");

interface Source {
  readonly name: string;
  readonly create: () => CredentialsProvider;
  /** Nothing says that the source exists, so its failure is not worth reporting. */
  readonly isGuess?: boolean;
}

/** Returns a provider that uses the first source that works. It throws CredentialsError if none does. */
export function createDefaultProvider(): CredentialsProvider {
  let provider: CredentialsProvider | undefined;
  return {
    getProviderName: () => "default",
    getCredentials: async () => {
      provider ??= await findProvider();
      return provider.getCredentials();
    },
  };
}

async function findProvider(): Promise<CredentialsProvider> {
  const problems: string[] = [];
  for (const { name, create, isGuess } of listSources()) {
    try {
      const provider = enableProxy(create());
      await provider.getCredentials();
      return provider;
    } catch (error) {
      if (!isGuess) problems.push(`${name}: ${describeFailure(error as Error)}`);
    }
  }
  throw new CredentialsError(problems[0] ?? "none are configured");
}

function listSources(): Source[] {
  const library = require("@alicloud/credentials") as CredentialsModule;
  const isSet = (variable: string) => Boolean(process.env[`ALIBABA_CLOUD_${variable}`]);
  const isInHome = (path: string) => existsSync(join(homedir(), path));

  const sources: (Source | false)[] = [
    (isSet("ACCESS_KEY_ID") || isSet("ACCESS_KEY_SECRET")) && {
      name: "environment",
      create: () => library.EnvironmentVariableCredentialsProvider.builder().build(),
    },
    isSet("OIDC_TOKEN_FILE") && {
      name: "OIDC",
      create: () => library.OIDCRoleArnCredentialsProvider.builder().build(),
    },
    (isSet("PROFILE") || isInHome(".aliyun/config.json")) && {
      name: "aliyun CLI profile",
      create: () => library.CLIProfileCredentialsProvider.builder().build(),
    },
    (isSet("CREDENTIALS_FILE") || isInHome(".alibabacloud/credentials")) && {
      name: "credentials file",
      create: () => library.ProfileCredentialsProvider.builder().build(),
    },
    // Only the metadata service can tell whether this is an ECS instance with a role.
    {
      name: "instance RAM role",
      create: () => library.ECSRAMRoleCredentialsProvider.builder().build(),
      isGuess: !isSet("ECS_METADATA"),
    },
    isSet("CREDENTIALS_URI") && {
      name: "credentials URI",
      create: () => library.URICredentialsProvider.builder().build(),
    },
  ];
  return sources.filter((source) => source !== false);
}

/** The library quotes a file or a response that it cannot parse, which may contain secrets. */
function describeFailure({ message }: Error): string {
  const [line = ""] = redactUrls(message).split("\n");
  return line
    .replace(/^unable to get credentials from \w+ variables, /, "")
    .replace(/(?<=^parse .*' failed|json parse failed|credentialsURI result):.*/, "")
    .replace(/\.$/, "");
}
