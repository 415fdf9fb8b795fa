import { recommendedVersion, validateRelease } from "../../../lib/consul/versions/releases";
import { UsageError } from "../../framework/command";
import type { Progress } from "../../tools/progress";
import { mirrorDefaults } from "./defaults";
import { AddOn, addOns, copyImage, formatLoginHint, parseTag } from "./images";
import { copyRelease, openDestination, validateArch } from "./release";
import { hashicorpKey } from "./signature";

/** The options of `mirror`; see command.ts. */
export interface MirrorOptions extends Partial<typeof mirrorDefaults> {
  readonly version?: string;
  readonly to?: string;
  readonly image?: string;
  readonly withCache?: boolean;
  readonly withController?: boolean;
  readonly region?: string;
  readonly endpoint?: string;
}

type AddOnImage = AddOn & { readonly from: string; readonly tag: string };

/**
 * Copies a release, an image or both.
 * @param key the key that must have signed the release; tests use their own
 * @returns the settings to add to the stack file, one per line
 * @throws UsageError if the options are invalid
 */
export async function mirror(options: MirrorOptions, progress: Progress, key = hashicorpKey): Promise<string[]> {
  const { to, image, version, arch, region, endpoint, from, imageFrom } = { ...mirrorDefaults, ...options };
  const addOnImages = listAddOnImages(options);
  if (to === undefined && image === undefined) throw new UsageError("nothing to copy. Pass --to, --image or both");
  if (version === undefined) {
    throw new UsageError(
      `pass --version with the stack's consul:version, such as ${recommendedVersion}, or pass --stack`,
    );
  }
  validateOptions(version, arch);

  const settings = [`consul:version: ${version}`];

  if (to !== undefined) {
    const destination = await openDestination(to, region, endpoint);
    const checksum = await copyRelease({ from, version, arch }, destination, key, progress);
    settings.push(
      `consul:downloadMirror: ${destination.url ?? "https://<where you serve that directory>"}`,
      `consul:downloadSha256: ${checksum}`,
    );
  }

  if (image !== undefined) {
    const registry = image.replace(/\/$/, "");
    const digest = await copyImage(`${imageFrom}:${version}`, `${registry}/consul:${version}`, progress);
    settings.push(`consul:imageRegistry: ${registry}`, `consul:imageDigest: ${digest}`);
    for (const addOnImage of addOnImages) settings.push(...(await copyAddOnImage(addOnImage, registry, progress)));
    settings.push(...formatLoginHint("STACK", registry).map((line) => `# ${line}`));
  }
  return settings;
}

function listAddOnImages(options: MirrorOptions): AddOnImage[] {
  return addOns.flatMap((addOn) => {
    const from = options[addOn.source] ?? mirrorDefaults[addOn.source];
    const tag = parseTag(addOn, from);
    if (!options[addOn.flag]) return [];

    if (options.image === undefined) {
      throw new UsageError(`--with-${addOn.name} needs --image, the registry to copy to`);
    }
    return [{ ...addOn, from, tag }];
  });
}

/** @returns comments, because a stack file already has a `consul:agents` block */
async function copyAddOnImage(addOnImage: AddOnImage, registry: string, progress: Progress): Promise<string[]> {
  const { name, title, repository, from, tag } = addOnImage;
  const to = `${registry}/${repository}:${tag}`;
  const digest = await copyImage(from, to, progress);
  return [`# For ${title}, run:`, `#   pulumi config set -s STACK --path consul:agents.${name}.image ${to}@${digest}`];
}

function validateOptions(version: string, arch: string): void {
  if (!/^\d+\.\d+\.\d+$/.test(version)) {
    throw new UsageError(`--version ${version}: expected a version such as ${recommendedVersion}`);
  }

  const unsupportedReason = validateRelease(version);
  if (unsupportedReason !== undefined) throw new UsageError(`--version ${version}: ${unsupportedReason}`);

  validateArch(arch);
}
