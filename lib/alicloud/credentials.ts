import type Credential from "@alicloud/credentials";
import type { CredentialsProvider } from "@alicloud/credentials";
import { readFileSync } from "fs";
import { NonRetryableError } from "../transport/transport";
import { CloudConfig, ProviderBlock } from "./config";
import { enableProxy } from "./credentials-proxy";
import { createDefaultProvider } from "./default-credentials";
import { createRpcClient, RpcError, RpcParams } from "./rpc";

type CredentialsModule = typeof import("@alicloud/credentials");
type SessionModule = typeof import("@alicloud/credentials/dist/src/providers/session");
type CliProfileModule = typeof import("@alicloud/credentials/dist/src/providers/cli_profile");

/** A private method of the library's CLI profile provider. Its public API reads only the default configuration file. */
interface ProfileResolver {
  getCredentialsProvider(configuration: object, profile: string): CredentialsProvider;
}

const defaultSessionName = "consul-pulumi";
const defaultSessionSeconds = 3600;

/** Resolves credentials the same way as the alicloud provider, including its assumeRole setting. */
export function resolveCredentials(config: CloudConfig): Credential {
  const baseCredential = resolveBaseCredentials(config);
  const { assumeRole } = config;
  if (assumeRole === undefined) return baseCredential;

  return createRoleCredentials(config, assumeRole, baseCredential, "AssumeRole", () => ({
    RoleSessionName: assumeRole.sessionName ?? defaultSessionName,
    ExternalId: assumeRole.externalId,
  }));
}

/** Uses the first configured source, in the provider's order of precedence (docs/contributing/assumptions/cloud.md). */
function resolveBaseCredentials(config: CloudConfig): Credential {
  const library = require("@alicloud/credentials") as CredentialsModule;
  const { default: Credential, Config, URICredentialsProvider } = library;
  const { accessKey, secretKey, securityToken, profile, credentialsUri, ecsRoleName, assumeRoleWithOidc } = config;

  if (accessKey !== undefined && secretKey !== undefined) {
    const type = securityToken === undefined ? "access_key" : "sts";
    return new Credential(new Config({ type, accessKeyId: accessKey, accessKeySecret: secretKey, securityToken }));
  }
  if (profile !== undefined) {
    return new Credential(null, createProfileProvider(profile));
  }
  if (credentialsUri !== undefined) {
    const provider = URICredentialsProvider.builder().withCredentialsURI(credentialsUri).build();
    return new Credential(null, enableProxy(provider));
  }
  if (ecsRoleName !== undefined) {
    return new Credential(new Config({ type: "ecs_ram_role", roleName: ecsRoleName }));
  }
  if (assumeRoleWithOidc !== undefined) {
    const { oidcProviderArn, oidcToken, oidcTokenFile, roleSessionName } = assumeRoleWithOidc;
    return createRoleCredentials(config, assumeRoleWithOidc, undefined, "AssumeRoleWithOIDC", () => ({
      RoleSessionName: roleSessionName ?? defaultSessionName,
      OIDCProviderArn: oidcProviderArn,
      OIDCToken: oidcToken ?? readFileSync(String(oidcTokenFile), "utf8"),
    }));
  }
  return new Credential(null, createDefaultProvider());
}

/**
 * Returns temporary STS credentials for a RAM role. They are refreshed before they expire.
 * @param baseCredential signs the STS request; OIDC needs none
 * @param getActionParams called for each refresh, so that a rotated OIDC token file is read again
 */
function createRoleCredentials(
  { stsEndpoint, region }: CloudConfig,
  { roleArn, policy, sessionExpiration }: ProviderBlock,
  baseCredential: Credential | undefined,
  action: "AssumeRole" | "AssumeRoleWithOIDC",
  getActionParams: () => RpcParams,
): Credential {
  const { SessionCredentialProvider, Session } =
    require("@alicloud/credentials/dist/src/providers/session") as SessionModule;
  const { default: Credential } = require("@alicloud/credentials") as CredentialsModule;
  const callSts = createRpcClient(stsEndpoint ?? `sts.${region}.aliyuncs.com`, "2015-04-01", baseCredential);

  const provider = new SessionCredentialProvider();
  provider.refresher = async () => {
    try {
      const response = (await callSts(action, {
        RoleArn: roleArn,
        Policy: policy,
        DurationSeconds: sessionExpiration ?? defaultSessionSeconds,
        ...getActionParams(),
      })) as { Credentials: Record<string, string> };
      const { AccessKeyId = "", AccessKeySecret = "", SecurityToken = "", Expiration = "" } = response.Credentials;
      return new Session(AccessKeyId, AccessKeySecret, SecurityToken, Expiration);
    } catch (error) {
      const { code, statusCode, message } = error as RpcError;
      const isTransient = statusCode === undefined || statusCode >= 500;
      if (isTransient) throw error;
      throw new NonRetryableError(`failed to assume role ${roleArn}: ${code ?? ""}, ${message}`);
    }
  };
  return new Credential(null, provider);
}

/** Returns a provider for an aliyun CLI profile in any configuration file. The file is read on first use. */
function createProfileProvider({ name, file }: NonNullable<CloudConfig["profile"]>): CredentialsProvider {
  const { default: CliProfileProvider, getConfiguration } =
    require("@alicloud/credentials/dist/src/providers/cli_profile") as CliProfileModule;
  const resolver = enableProxy(
    CliProfileProvider.builder().withProfileName(name).build(),
  ) as unknown as ProfileResolver;

  let provider: CredentialsProvider | undefined;
  return {
    getProviderName: () => "cli_profile",
    getCredentials: async () => {
      provider ??= resolver.getCredentialsProvider(await getConfiguration(file), name);
      return provider.getCredentials();
    },
  };
}
