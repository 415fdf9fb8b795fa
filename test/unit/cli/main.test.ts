import { Command } from "@commander-js/extra-typings";
import { deepEqual, equal, match, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { writeFileSync } from "fs";
import { delimiter, join } from "path";
import { defineCommand, runCli, Subcommand } from "../../../cli/framework/command";
import { createProgram, subcommands } from "../../../cli/main";
import { programDir } from "../../../cli/project/paths";
import { devCommands } from "../../../hack/main";
import { scripts, version } from "../../../package.json";
import { createTempDir } from "../../support/runner/temp-dir";

async function run(argv: readonly string[], commands = subcommands) {
  let stdout = "";
  let stderr = "";
  const exitCode = await runCli(createProgram(), commands, argv, {
    write: (text) => void (stdout += text),
    writeError: (text) => void (stderr += text),
  });
  return { exitCode, stdout, stderr };
}

function listActions(name: string): string[] {
  const command = subcommands.map(({ create }) => create()).find((candidate) => candidate.name() === name);
  return command?.commands.map((action) => action.name()) ?? [];
}

describe("consul-alicloud", () => {
  for (const name of subcommands.map(({ create }) => create().name()).filter((name) => name !== "completion")) {
    it(`documents ${name} with an example, and has an npm alias for it`, async () => {
      const help = await run(["help", name]);

      deepEqual([help.exitCode, help.stderr], [0, ""]);
      ok(help.stdout.startsWith(`Usage: consul-alicloud ${name} `), help.stdout);
      const pages = [help, ...(await Promise.all(listActions(name).map((action) => run([name, action, "--help"]))))];
      const text = pages.map(({ stdout }) => stdout).join("");
      match(text, new RegExp(`^Examples:\\n  consul-alicloud ${name}\\b`, "m"));
      deepEqual(await run([name, "--help"]), help);
      equal((scripts as Record<string, string>)[name], `exec node cli/bin.js ${name}`);
    });
  }

  it("prints its version, but leaves --version after `mirror` to that command", async () => {
    deepEqual(await run(["--version"]), { exitCode: 0, stdout: `${version}\n`, stderr: "" });

    const { exitCode, stderr } = await run(["mirror", "--to", "unused", "--version", "latest"]);
    equal(exitCode, 2);
    match(stderr, /^mirror: --version latest: expected a version/);
  });

  it("lists the commands and exits with 2 if none is given", async () => {
    const { exitCode, stdout, stderr } = await run([]);

    deepEqual([exitCode, stdout], [2, ""]);
    match(stderr, /^ {2}status +show the health/m);
    deepEqual(stderr.match(/(?<=^ {2})[a-z]+/gm)?.slice(0, 3), ["init", "doctor", "verify"]);
  });

  it("suggests the closest command or option", async () => {
    const command = await run(["statsu"]);
    equal(command.exitCode, 2);
    match(command.stderr, /unknown command 'statsu'\n\(Did you mean status\?\)/);

    const option = await run(["status", "--jsno"]);
    equal(option.exitCode, 2);
    match(
      option.stderr,
      /^status: unknown option '--jsno'\n\(Did you mean --json\?\)\nRun `consul-alicloud status --help`/,
    );
  });

  it("rejects a missing option value, an extra argument and two different stacks", async () => {
    for (const [argv, message] of [
      [["start", "--dir"], /argument missing/],
      [["start", "local", "extra"], /too many arguments/],
      [["snapshot", "restore", "prod", "latest"], /too many arguments.* pass --stack NAME/],
      [["start", "--config", "logLevel"], /Expected KEY=VALUE/],
      [["status", "prod", "--stack", "dev"], /two stacks given, prod and --stack dev/],
    ] as const) {
      const { exitCode, stderr } = await run(argv);
      equal(exitCode, 2, stderr);
      match(stderr, message);
    }
  });

  it("takes the stack as the first argument wherever that is unambiguous", async () => {
    const expectedArguments = {
      "recover prod": [],
      "start prod": [],
      "logs prod consul-1": ["consul-1"],
      "logs consul-1 --stack prod": ["consul-1"],
      "logs prod --node node-1": [],
      "rotate gossip prod": [],
      "rotate --stack prod ca prod": [],
      "rotate app-token prod orders": ["orders"],
      "rotate app-token orders --stack prod": ["orders"],
      "snapshot list prod": [],
      "snapshot accept-loss prod": [],
    };
    const printParsed: Subcommand["run"] = (command, write) => {
      const parsed = command.commands.find((action) => action.name() === command.args[0]) ?? command;
      write(JSON.stringify([parsed.getOptionValue("stack"), ...parsed.processedArgs]));
      return Promise.resolve(0);
    };
    const commands = subcommands.map(({ create }) => ({ create, run: printParsed }));

    for (const [line, args] of Object.entries(expectedArguments)) {
      const { stdout, stderr } = await run(line.split(" "), commands);
      equal(stdout, JSON.stringify(["prod", ...args]), `${line}: ${stderr}`);
    }
  });

  const failing = defineCommand(
    () => new Command("fail").option("--json").option("--new-name"),
    () => Promise.reject(new Error("it failed")),
  );

  it("also reports a failure as JSON if --json was given", async () => {
    deepEqual(await run(["fail", "--json"], [failing]), {
      exitCode: 1,
      stdout: '{"ok":false,"error":"it failed"}\n',
      stderr: "fail: it failed\n",
    });
  });

  it("does not run if npm consumed one of the options", async () => {
    process.env.npm_config_new_name = "true";
    try {
      const { exitCode, stderr } = await run(["fail"], [failing]);
      equal(exitCode, 2);
      match(stderr, /^fail: npm consumed --new-name\. .*: npm run fail -- --new-name\n$/);
    } finally {
      delete process.env.npm_config_new_name;
    }
  });
});

describe("the stack that a command acts on", () => {
  /** Runs a command that must end with a usage error, with a fake Pulumi CLI. */
  function failWith(pulumiScript: string, ...args: string[]): string {
    const bin = createTempDir();
    writeFileSync(join(bin, "pulumi"), `#!/bin/sh\n${pulumiScript}\n`, { mode: 0o755 });
    const env = { ...process.env, PATH: `${bin}${delimiter}${process.env.PATH ?? ""}` };
    const result = spawnSync(process.execPath, ["cli/bin.js", ...args], { cwd: programDir, env });

    equal(result.status, 2);
    return result.stderr.toString();
  }

  /** No stack here has a file, so the error shows which one was chosen. */
  const previewWith = (pulumiScript: string, ...args: string[]) => failWith(pulumiScript, "preview", ...args);

  it("is the selected Pulumi stack by default", () => {
    match(previewWith("echo acme/selected"), /Pulumi\.selected\.yaml not found/);
  });

  it("can be given with -s", () => {
    match(previewWith("echo selected", "-s", "other"), /Pulumi\.other\.yaml not found/);
  });

  it("must be given if none is selected", () => {
    match(previewWith("exit 255"), /no stack selected\. Pass --stack NAME/);
  });

  for (const line of [
    "snapshot save",
    "rotate gossip",
    "contents diff",
    "logs consul-1",
    "debug",
    "exec -- consul info",
  ]) {
    it(`is printed first by \`${line}\``, () => {
      match(failWith("echo other", ...line.split(" ")), /^Selected stack: other\n/);
    });
  }

  it("is printed also if it is named", () => {
    match(failWith("echo other", "server", "restart", "--stack", "named"), /^Stack: named\n/);
  });

  it("is not the operand of `snapshot save`, also if it has no file", () => {
    const pulumi = `[ "$2" = ls ] && echo '[{"name": "from-esc"}]' || echo other`;

    match(failWith(pulumi, "snapshot", "save", "from-esc"), /^snapshot: from-esc is a stack.* save --stack from-esc`/);
    match(failWith(pulumi, "snapshot", "save", "before"), /^Selected stack: other\n/);
    match(failWith(pulumi, "snapshot", "save", "./from-esc"), /^Selected stack: other\n/);
  });

  it("is the first operand of `contents`, unless that is a path", () => {
    match(failWith("echo other", "contents", "push", "named", "data", "kv/a"), /^Stack: named\n/);
    match(failWith("echo other", "contents", "push", "kv/a"), /^Selected stack: other\n/);
  });
});

describe("the development commands", () => {
  for (const [name, load] of Object.entries(devCommands)) {
    it(`has an npm script and help for ${name}`, async () => {
      const { command } = await load();

      equal((scripts as Record<string, string>)[name], `exec node hack/run.js ${name}`);
      match((await run([name, "--help"], [command])).stdout, new RegExp(`^Usage: \\S+ ${name} `));
    });
  }

  it("runs through npm", () => {
    const { stdout } = spawnSync("npm", ["run", "--silent", "expected", "--", "--help"], { cwd: programDir });

    match(stdout.toString(), /^Usage: npm run expected /);
  });
});
