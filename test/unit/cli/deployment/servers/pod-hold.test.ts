import { deepEqual, rejects } from "assert/strict";
import { execFileSync } from "child_process";
import { readdirSync } from "fs";
import { join } from "path";
import { holdServerPod } from "../../../../../cli/deployment/servers/pod-hold";
import { readScript } from "../../../../../lib/consul/scripts";
import type { Transport } from "../../../../../lib/transport/transport";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

// test/e2e/day-two.test.ts holds real pods.

describe("holdServerPod", () => {
  const directory = useTempDirPerTest();

  it("leaves Consul running if the image has no openssl", async () => {
    const name = "consul-server-0";
    const actions: unknown[] = [];
    const transport: Transport = {
      names: [name],
      list: () => Promise.resolve([{ name, id: name, status: "Running" }]),
      run: (_hosts, command) => {
        actions.push(...command.map(({ args }) => args[0]));
        const args = ["-euc", readScript("remote/server-pod/hold.sh"), "hold.sh", "hold", join(directory, "marker")];
        const output = execFileSync("/bin/sh", args, { env: { PATH: directory }, encoding: "utf8" });
        return Promise.resolve(new Map([[name, { output }]]));
      },
    };

    await rejects(holdServerPod(transport, { namespace: "consul" }, name), /consul-server-0: its image has no openssl/);

    deepEqual([actions, readdirSync(directory)], [["hold"], []]);
  });
});
