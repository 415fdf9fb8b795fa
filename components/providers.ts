import * as pulumi from "@pulumi/pulumi";

const packageNames = ["alicloud", "random", "tls"];

class ExplicitProvider extends pulumi.ProviderResource {}

/**
 * The replacements for disabled default providers, by package name. Resources get theirs automatically. Provider
 * functions (invokes) must pass it explicitly.
 */
export const explicitProviders = new Map<string, pulumi.ProviderResource>();

/** Replaces each default provider in `pulumi:disable-default-providers` with an explicit one with the same config. */
export function replaceDefaultProviders(): void {
  const config = pulumi.runtime.allConfig();
  const setting = config["pulumi:disable-default-providers"] ?? "";
  const disabled = setting === "" ? [] : (JSON.parse(setting) as string[]).map((entry) => entry.trim());

  for (const packageName of packageNames) {
    if (disabled.includes("*") || disabled.includes(packageName)) {
      explicitProviders.set(packageName, createProvider(packageName, config));
    }
  }
  if (explicitProviders.size === 0) return;

  pulumi.runtime.registerStackTransformation(({ type, props, opts }) => {
    const [packageName = ""] = type.split(":");
    const provider = explicitProviders.get(packageName);
    return provider && { props, opts: { provider, ...opts } };
  });
}

function createProvider(packageName: string, config: Readonly<Record<string, string>>): pulumi.ProviderResource {
  const secretKeys = JSON.parse(process.env.PULUMI_CONFIG_SECRET_KEYS ?? "[]") as string[];
  const prefix = `${packageName}:`;

  const inputs: Record<string, pulumi.Input<string>> = {};
  for (const [key, value] of Object.entries(config)) {
    if (!key.startsWith(prefix)) continue;
    inputs[key.slice(prefix.length)] = secretKeys.includes(key) ? pulumi.secret(value) : value;
  }

  const { version } = require(`@pulumi/${packageName}/package.json`) as { version: string };
  return new ExplicitProvider(packageName, packageName, inputs, { version });
}
