interface ImageSettings {
  readonly imageRegistry: string;
  /** Empty if the image is not pinned to a digest. */
  readonly imageDigest: string;
  readonly imagePullSecrets: readonly string[];
  readonly registryCredentials?: object | undefined;
  readonly serversStack?: string | undefined;
  readonly version: string;
}

/** The Secret that holds `registryCredentials`. An agent stack may share a namespace with its server stack. */
export function getPullSecretName({ serversStack }: Pick<ImageSettings, "serversStack">): string {
  return serversStack === undefined ? "consul-registry" : "consul-agent-registry";
}

/**
 * Returns the image that every pod runs. It must contain Consul, a shell, curl, jq and openssl.
 * @param override the `image` setting of one block, such as `agents`
 */
export function resolveConsulImage<Override = string>(
  settings: ImageSettings,
  override?: Override,
): { name: string | NonNullable<Override>; pullSecrets: readonly string[] } {
  const { imageRegistry, imageDigest, imagePullSecrets, registryCredentials, version } = settings;
  const digestSuffix = imageDigest === "" ? "" : `@${imageDigest}`;
  const pullSecrets = registryCredentials
    ? [...new Set([getPullSecretName(settings), ...imagePullSecrets])]
    : imagePullSecrets;

  return { name: override ?? `${imageRegistry}/consul:${version}${digestSuffix}`, pullSecrets };
}
