import assert from "assert";
import { isNewer, validateRelease } from "../../../lib/consul/releases";

/**
 * A later version that nobody released, as long as the one that is given. It is of the same line, and so has the same
 * keys in its configuration; where the settings refuse that, as after the last release of a line, it is a 2.0.
 */
export function newerThan(version: string): string {
  const nines = (line: string) => line + "9".repeat(version.length - line.length);
  const [sameLine, next] = [nines(version.replace(/\d+$/, "")), nines("2.0.")];
  const newer = validateRelease(sameLine) === undefined ? sameLine : next;
  assert(isNewer(newer, version), `${newer} is not later than ${version}`);
  return newer;
}

/**
 * The same program under another version number: its VERSION file, which Go put into it, ends in a newline. No second
 * Consul has to be built to see one replace the other.
 */
export function relabelled(program: Buffer, version: string, other: string): Buffer {
  const copy = Buffer.from(program);
  const at = copy.indexOf(`${version}\n`);
  assert(at > 0 && copy.indexOf(`${version}\n`, at + 1) < 0 && other.length === version.length);
  copy.write(other, at);
  return copy;
}
