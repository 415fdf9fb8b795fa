import { deepEqual } from "assert/strict";
import { execFileSync } from "child_process";
import { globSync } from "fs";
import { dirname } from "path";
import { readScript } from "../../../../lib/consul/scripts";
import { parseSnapshotFiles } from "../../../../lib/snapshots/files";
import { withFakeCommands } from "../../../support/fakes/commands";
import { packSnapshot } from "../../../support/fixtures/snapshot-file";
import { writeFiles } from "../../../support/project/files";

/** Like Consul, it leaves its temporary file behind if it fails. */
const consul = `#!/bin/sh
: >"$TMPDIR/snapshot123"
[ "$TMPDIR" != "$FAKE_DIR" ] || [ -z "$IS_TMP_FULL" ] || exit 1
[ -z "$IS_CORRUPT" ] || exit 1
rm "$TMPDIR/snapshot123"
echo "KVS 7"`;

const pod = { KUBERNETES_SERVICE_HOST: "127.0.0.1", IS_TMP_FULL: "yes" };

/** Lists a snapshot whose state takes 2 MiB and starts like its metadata, on a volume whose reserve for Raft is 100 MiB. */
function list(variables: Readonly<Record<string, string>>, freeMiB: number): object {
  const df = `#!/bin/sh\nprintf 'header\\nvolume 1024000 0 ${freeMiB * 1024}\\n'`;

  return withFakeCommands({ consul, df }, ({ directory, environment }) => {
    writeFiles(directory, { "volume/a.snap": packSnapshot(Buffer.alloc(2 << 20, '{"Size":1}')) });

    const args = ["-euc", readScript("snapshots/files.sh"), "sh", "list", `${directory}/volume`];
    const output = execFileSync("sh", args, { env: { ...environment, ...variables }, encoding: "utf8" });

    const leftIn = globSync("{.,volume,volume/.*}/snapshot123", { cwd: directory }).map(dirname);
    return { keys: parseSnapshotFiles(output).map(({ keys }) => keys), leftIn };
  });
}

describe("files.sh", () => {
  it("counts the keys of a snapshot that does not fit in a pod's /tmp", () => {
    deepEqual(list(pod, 103), { keys: [7], leftIn: [] });
  });

  it("leaves no unpacked copy in a pod if Consul fails", () => {
    deepEqual(list({ ...pod, IS_CORRUPT: "yes" }, 103), { keys: [undefined], leftIn: [] });
  });

  it("omits the count in a pod if the copy would use Raft's reserve", () => {
    deepEqual(list(pod, 101), { keys: [undefined], leftIn: [] });
  });

  it("needs no space on an instance's data disk", () => {
    deepEqual(list({}, 0), { keys: [7], leftIn: [] });
  });
});
