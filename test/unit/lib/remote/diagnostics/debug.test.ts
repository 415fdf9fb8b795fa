import { doesNotMatch, match } from "assert/strict";
import { execFileSync } from "child_process";
import { writeFileSync } from "fs";
import { join } from "path";
import { gunzipSync } from "zlib";
import { readScript } from "../../../../../lib/consul/scripts";
import { useTempDir } from "../../../../support/runner/temp-dir";

describe("debug.sh", () => {
  const directory = useTempDir();

  it("collects a boothook's failure from the start of cloud-init's own log, without secrets", () => {
    const token = "the-management-token-of-the-test";
    const failure = `util.py[WARNING]: Boothooks script part-001 execution error\nStderr: no space for ${token}\n`;
    writeFileSync(join(directory, "cloud-init.log"), failure + "util.py[DEBUG]: Reading\n".repeat(2000));
    writeFileSync(join(directory, "token"), token);

    const input = `journalctl() { :; }\n${readScript("remote/diagnostics/debug.sh").replaceAll("/var/log", directory)}`;
    const env = { ...process.env, CONSUL_HTTP_TOKEN_FILE: join(directory, "token") };
    const encoded = execFileSync("sh", ["-s", "boot", "10000"], { input, env, encoding: "utf8" });
    const text = gunzipSync(Buffer.from(encoded, "base64")).toString();

    match(text, /execution error\nStderr: no space/);
    doesNotMatch(text, new RegExp(token));
  });
});
