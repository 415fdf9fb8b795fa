import assert from "assert";
import { isNewer, validateRelease } from "../../../lib/consul/versions/releases";

/**
 * Returns an unreleased, newer version with the same string length. It stays in the same release line, so that the
 * configuration keys are the same. If the settings reject that, as after a line's final release, it is a 2.0 version.
 */
export function pickNewerVersion(version: string): string {
  const padWithNines = (prefix: string) => prefix.padEnd(version.length, "9");
  const sameLine = padWithNines(version.replace(/\d+$/, ""));
  const newer = validateRelease(sameLine) === undefined ? sameLine : padWithNines("2.0.");

  assert(isNewer(newer, version), `${newer} is not newer than ${version}`);
  return newer;
}

/**
 * Returns a copy of a Consul binary that reports another version, so that testing an upgrade needs no second build. Go
 * embeds the VERSION file, which can be found by its trailing newline.
 */
export function patchVersion(binary: Buffer, version: string, newVersion: string): Buffer {
  const copy = Buffer.from(binary);
  const offset = copy.indexOf(`${version}\n`);
  const isUnique = offset > 0 && !copy.includes(`${version}\n`, offset + 1);
  assert(isUnique && newVersion.length === version.length);

  copy.write(newVersion, offset);
  return copy;
}
