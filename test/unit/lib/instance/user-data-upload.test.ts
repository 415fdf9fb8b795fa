import { deepEqual, equal, match, ok } from "assert/strict";
import { createHash, randomBytes } from "crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from "fs";
import { join } from "path";
import { runAsAgent } from "../../../support/alicloud/assistant-agent";
import { Invoke, runCommand } from "../../../../lib/alicloud/cloud-assistant";
import { Command } from "../../../../lib/consul/commands";
import { userDataLimit } from "../../../../lib/instance/boothook";
import { digest } from "../../../../lib/consul/config/secrets";
import { formatProgramReference, listPrograms } from "../../../../lib/instance/programs";
import { applyUserData } from "../../../../lib/instance/user-data-upload";
import { CommandResult } from "../../../../lib/transport/transport";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

// Runs the real scripts and OpenSSL in a temporary root directory that has no management token and no metadata service.
describe("applyUserData", () => {
  const root = useTempDirPerTest();
  let scripts: string[];

  beforeEach(() => {
    mkdirSync(join(root, "run"));
    scripts = [];
  });

  const invoke: Invoke = async (_, script, seconds) => {
    scripts.push(script);
    const local = script.replace(/(?<=[ =])\/(?=run\b|etc\/|var\/|usr\/local\/)/g, `${root}/`);
    return new Map([["i-1", await runAsAgent(local, seconds)]]);
  };

  async function run(command: Command): Promise<CommandResult> {
    return (await runCommand(invoke, ["i-1"], command, 100)).get("i-1") ?? { problem: "no response" };
  }

  /** Creates user data that copies itself to the file `ran`. */
  function createUserData(secret: string): { text: string; config: string } {
    const text = `cp "$0" ${root}/ran\n# ${secret}\n`;
    return { text, config: createHash("sha256").update(text).digest("hex").slice(0, 16) };
  }

  it("runs the user data after two commands, which do not reveal it", async () => {
    const userData = createUserData("the management token");

    deepEqual(await applyUserData(run, userData, "reload"), { output: "restarted\n" });

    equal(readFileSync(join(root, "ran"), "utf8"), userData.text);
    equal(scripts.length, 2);
    ok(!scripts.join().includes("the management token"));
    deepEqual(readdirSync(join(root, "run")), []);
  });

  it("takes three commands for the largest user data, even if it does not compress", async () => {
    const userData = createUserData(randomBytes(userDataLimit).toString("base64").slice(0, userDataLimit));

    deepEqual(await applyUserData(run, userData, "reload"), { output: "restarted\n" });

    equal(readFileSync(join(root, "ran"), "utf8"), userData.text);
    equal(scripts.length, 3);
  });

  it("stores the programs that the user data refers to, by their digests", async () => {
    const programs = listPrograms().slice(0, 2);
    const userData = createUserData(programs.map(formatProgramReference).join(" "));

    deepEqual(await applyUserData(run, userData, "reload"), { output: "restarted\n" });

    const store = join(root, "var/lib/consul-programs");
    equal(readFileSync(join(root, "ran"), "utf8"), userData.text);
    equal(readdirSync(store).length, 2);
    for (const { content } of programs) equal(readFileSync(join(store, digest(content)), "utf8"), content);
  });

  it("runs nothing if the instance has lost the upload", async () => {
    const runAfterReboot = (command: Command) => {
      for (const name of readdirSync(join(root, "run"))) rmSync(join(root, "run", name), { recursive: true });
      return run(command);
    };

    match(JSON.stringify(await applyUserData(runAfterReboot, createUserData(""), "reload")), /upload is incomplete/);
    ok(!existsSync(join(root, "ran")));
  });

  it("runs nothing if the digest differs", async () => {
    const userData = { ...createUserData(""), config: "0123456789abcdef" };

    match(JSON.stringify(await applyUserData(run, userData, "reload")), /upload is incomplete/);
    ok(!existsSync(join(root, "ran")));
  });

  it("sends no passphrase if the instance returns no public key", async () => {
    const result = await applyUserData(() => Promise.resolve({ output: "what?" }), createUserData(""), "reload");

    deepEqual(result, { problem: 'unexpected output from upload.sh: "what?"', ran: true });
  });
});
