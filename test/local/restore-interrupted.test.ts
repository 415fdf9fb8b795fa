import { deepEqual, equal, match, rejects } from "assert/strict";
import { writeFileSync } from "fs";
import { delimiter, join } from "path";
import { findOnPath } from "../../lib/util/executable";
import { Token, useSnapshotCluster } from "../support/local/snapshot-cluster";
import { createTempDir } from "../support/runner/temp-dir";

describe("a restore of all state, if the leader's script dies as in a crash", function () {
  this.timeout("10m");
  const consul = useSnapshotCluster();
  const revoke = ({ AccessorID }: Token) => consul.call("DELETE", `acl/token/${AccessorID}`);

  /** Starts a restore, and kills the leader's script once it has sent the snapshot and a request that matches. */
  async function crashAfter(pattern: string, id: string): Promise<void> {
    const bin = createTempDir();
    const curl = `#!/bin/sh
      '${findOnPath("curl")}' "$@" || exit
      for word; do case $word in */saved.snap) dirname "$word" >${bin}/work ;; esac; done
      [ -e ${bin}/work ] || exit 0
      case "$*" in ${pattern}) kill -9 "$(cat "$(cat ${bin}/work)/pid")" && rm ${bin}/work ;; esac`;
    writeFileSync(join(bin, "curl"), curl, { mode: 0o755 });

    const { PATH = "" } = process.env;
    process.env.PATH = `${bin}${delimiter}${PATH}`;
    await rejects(consul.restore(id, { fullState: true }), /Run the command again/).finally(() => {
      process.env.PATH = PATH;
    });
    match((await consul.findProblems()).join(), /a restore is unfinished, and revoked tokens may be valid/);
  }

  async function resume(id: string): Promise<void> {
    const { exitCode, text } = await consul.restore(id, { fullState: true });
    equal(exitCode, 0, text);
    deepEqual(await consul.findProblems(), []);
  }

  it("puts the current tokens back, although Consul's restore has removed the record", async () => {
    const revoked = await consul.createToken("revoked since the snapshot");
    const id = await consul.save();
    await revoke(revoked);
    const created = await consul.createToken("created since the snapshot");

    await crashAfter("*saved.snap*", id);
    await resume(id);

    const valid = { revoked: await consul.isValid(revoked.SecretID), created: await consul.isValid(created.SecretID) };
    deepEqual(valid, { revoked: false, created: true });
  });

  it("keeps what has changed between the two runs", async () => {
    const id = await consul.save();
    const leaked = await consul.createToken("revoked between the runs");

    await crashAfter("*autopilot/configuration*", id);
    await revoke(leaked);
    await consul.put("kv/between", "kept");
    await resume(id);

    const after = { isValid: await consul.isValid(leaked.SecretID), key: await consul.readKey("between") };
    deepEqual(after, { isValid: false, key: "kept" });
  });
});
