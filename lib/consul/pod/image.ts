interface ImageSettings {
  readonly imageRegistry: string;
  /** Empty if the image is not pinned to a digest. */
  readonly imageDigest: string;
  readonly imagePullSecrets: readonly string[];
  readonly version: string;
}

/**
 * Returns the image that every pod runs. It must contain Consul, curl and a shell.
 * @param override the `image` setting of one block, such as `agents`
 */
export function resolveConsulImage<Override = string>(
  settings: ImageSettings,
  override?: Override,
): { name: string | NonNullable<Override>; pullSecrets: readonly string[] } {
  const { imageRegistry, imageDigest, imagePullSecrets, version } = settings;
  const digestSuffix = imageDigest === "" ? "" : `@${imageDigest}`;

  return { name: override ?? `${imageRegistry}/consul:${version}${digestSuffix}`, pullSecrets: imagePullSecrets };
}
