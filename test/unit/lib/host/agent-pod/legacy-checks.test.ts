import { deepEqual, equal } from "assert/strict";
import { execFileSync } from "child_process";
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "fs";
import { join } from "path";
import { readScript } from "../../../../../lib/consul/scripts";
import { useTempDirPerTest } from "../../../../support/runner/temp-dir";

// test/local/migration-tls.test.ts runs the script on files that Consul wrote, and has Consul read the result.

describe("legacy-checks.sh", function () {
  this.timeout(60_000);
  const directory = useTempDirPerTest();

  const run = () =>
    execFileSync("sh", ["-c", readScript("host/agent-pod/legacy-checks.sh"), "legacy-checks.sh", directory]);
  const path = (name: string) => join(directory, "checks", name);

  function writeChecks(files: Record<string, string>): void {
    mkdirSync(join(directory, "checks", "state"), { recursive: true });
    for (const [name, content] of Object.entries(files)) writeFileSync(path(name), content);
  }

  it("does nothing in an empty data directory", () => {
    run();
    deepEqual(readdirSync(directory), []);
  });

  it("keeps the ID, the name and the token of a script check, whatever characters they contain", () => {
    const Check = { CheckID: 'a "b"\t\\%s', Name: "磁盘 $(x)\n", ServiceID: "" };
    writeChecks({ script: JSON.stringify({ Check, ChkType: { ScriptArgs: ["df"] }, Token: "secret" }) });

    run();

    const stored = JSON.parse(readFileSync(path("script"), "utf8")) as Record<string, Record<string, string>>;
    const { CheckID, Name, ServiceID } = stored.Check ?? {};
    deepEqual([{ CheckID, Name, ServiceID }, stored.ChkType, stored.Token], [Check, { TTL: "60s" }, "secret"]);
    equal(statSync(path("script")).mode & 0o777, 0o600);
  });

  it("leaves other checks and damaged files alone", () => {
    const files = { http: JSON.stringify({ ChkType: { ScriptArgs: null, HTTP: "http://web" } }), damaged: '{"Chk' };
    writeChecks(files);

    run();

    for (const [name, content] of Object.entries(files)) equal(readFileSync(path(name), "utf8"), content);
  });
});
