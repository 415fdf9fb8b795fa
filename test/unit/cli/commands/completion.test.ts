import { deepEqual, equal, match, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { existsSync, writeFileSync } from "fs";
import { join } from "path";
import { createCompletionCommand } from "../../../../cli/commands/completion/command";
import { subcommands } from "../../../../cli/main";
import { runCommand } from "../../../support/cli/run-command";
import { useTempDir } from "../../../support/runner/temp-dir";

// Runs the generated scripts in the real shells.

describe("completion of consul-alicloud", function () {
  this.timeout(60_000);
  const directory = useTempDir();

  /** Writes the completion script for a shell. @returns its path */
  async function script(shell: string): Promise<string> {
    let text = "";
    equal(
      await runCommand(
        createCompletionCommand(() => subcommands),
        [shell],
        (part) => (text += part),
        console.error,
      ),
      0,
    );
    const file = join(directory, `completion.${shell}`);
    writeFileSync(file, text);
    return file;
  }

  before(() => {
    for (const name of ["prod", "two-words", "$(touch hacked)", "`touch hacked`"]) {
      writeFileSync(join(directory, `Pulumi.${name}.yaml`), "");
    }
    writeFileSync(join(directory, "Pulumi.yaml"), "");
  });

  function run(context: Mocha.Context, shell: string, args: readonly string[], text: string): string {
    const { error, stdout, stderr } = spawnSync(shell, [...args, text], {
      cwd: directory,
      encoding: "utf8",
      timeout: 30_000,
    });
    if (error && "code" in error && error.code === "ENOENT") {
      console.log(`    skipped: ${shell} is not on PATH: install ${shell}`);
      context.skip();
    }
    equal(stderr, "");
    ok(!existsSync(join(directory, "hacked")));
    return stdout;
  }

  it("completes commands, options and stacks in bash", async function () {
    const file = await script("bash");
    const complete = (...words: string[]) => {
      const given = words.map((word) => `'${word}'`).join(" ");
      const call = `source ${file}; COMP_WORDS=(consul-alicloud ${given}); COMP_CWORD=${words.length}; _consul_alicloud`;
      return run(this, "bash", ["--norc", "-c"], `${call}; printf '%s\\n' "\${COMPREPLY[@]}"`)
        .trim()
        .split("\n")
        .sort();
    };
    deepEqual(complete("sta"), ["start", "status"]);
    deepEqual(complete("status", ""), ["prod", "two-words"]);
    deepEqual(complete("status", "prod", "--co"), ["--component", "--config", "--context"]);
    deepEqual(complete("start", "--stack", "p"), ["prod"]);
    deepEqual(complete("server", ""), ["remove", "replace", "restart"]);
    deepEqual(complete("server", "--stack", ""), ["prod", "two-words"]);
    deepEqual(complete("server", "-s", "prod", "replace", "--z"), ["--zone"]);
    deepEqual(complete("server", "restart", "--z"), [""]);
    // With no candidates, bash completes file names.
    deepEqual(complete("start", "--dir", ""), [""]);
    deepEqual(complete("debug", "-o", ""), [""]);
  });

  it("completes them in fish, with descriptions", async function () {
    const file = await script("fish");
    const complete = (line: string) =>
      run(this, "fish", ["--no-config", "-c"], `source ${file}; complete -C 'consul-alicloud ${line}'`)
        .trim()
        .split("\n");
    match(complete("sta").join(), /^start\t.*,status\tshow the health/);
    ok(complete("status ").includes("prod\tstack"));
    match(complete("status --js").join(), /^--json\tprint JSON$/);
    deepEqual(complete("start --dir /us"), ["/usr/"]);
    match(complete("server res").join(), /^restart\t/);
    match(complete("server replace --zo").join(), /^--zone\t/);
    deepEqual(complete("server restart --zo"), [""]);
  });

  it("completes them in zsh", async function () {
    const file = await script("zsh");
    // zsh completes only in a terminal, so run it in a pseudo-terminal.
    const complete = (line: string) =>
      run(
        this,
        "zsh",
        ["-f", "-c"],
        `zmodload zsh/zpty
zpty shell 'TERM=dumb PS1="> " zsh -f -i'
zpty -w shell 'autoload -U compinit; compinit -D -u; zstyle ":completion:*" list-prompt ""; LISTMAX=1000; source ${file}; echo rea""dy'
zpty -r -m shell seen '*ready*'
zpty -w -n shell $'consul-alicloud ${line}\\t\\t'
sleep 1
while zpty -r -t shell part; do print -rn -- "$part"; done
zpty -d shell`,
      );
    match(complete("statu"), /status /);
    match(complete("status "), /prod[^]*two-words/);
    match(complete("status --js"), /--json/);
    match(complete("server res"), /restart/);
    match(complete("server replace --zo"), /--zone/);
  });
});
