import { writeFileSync } from "fs";
import { join } from "path";

// test/local/mirror-image.test.ts runs these subcommands with the real crane.
const script = `#!/bin/sh
images="$(dirname "$0")/images"
digest=$(awk -v image="$2" '$1 == image || $1 "@" $2 == image { found = $2 } END { print found }' "$images")
[ -n "$digest" ] || { echo "Error: MANIFEST_UNKNOWN" >&2; exit 1; }
case "$1 $3" in
  *-vpc.*) echo "Error: a VPC endpoint is unreachable from here" >&2; exit 1 ;;
  copy*) echo "$3 $digest" >>"$images" ;;
  manifest*) echo "{}" ;;
  digest*) echo "$digest" ;;
  *) exit 1 ;;
esac
`;

/** Writes a `crane` that contacts nothing, and knows only these images and its own copies. */
export function writeFakeCrane(directory: string, digests: Readonly<Record<string, string>>): void {
  const lines = Object.entries(digests).map(([image, digest]) => `${image} ${digest}\n`);
  writeFileSync(join(directory, "images"), lines.join(""));
  writeFileSync(join(directory, "crane"), script, { mode: 0o755 });
}
