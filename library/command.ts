#!/usr/bin/env node
import { aligned, runAlone, Task } from "../local/command";
import { ignoreExistingState } from "../local/git-ignore";
import { taskFiles } from "../local/tasks";

// npx consul-alicloud TASK [OPTION…]: the tasks of package.json that are of use without a clone. Stack files are those of the
// directory where the command runs, which also gets what the tasks keep.

const files = taskFiles();
const load = (file: string) => (require(file) as { readonly task: Task }).task;

const [name = "", ...args] = process.argv.slice(2);
const file = files.get(name);
if (file === undefined) {
  const rows = Array.from(files, ([task, path]) => [`  ${task}`, load(path).about.split("\n")[0] ?? ""]);
  const usage = `npx consul-alicloud TASK [OPTION…]   TASK --help says more\n\n${aligned(rows).join("\n")}\n`;
  const wanted = ["--help", "-h", "help"].includes(name);
  (wanted ? process.stdout : process.stderr).write(
    wanted || name === "" ? usage : `there is no task ${name}\n\n${usage}`,
  );
  process.exitCode = wanted ? 0 : 2;
} else {
  try {
    ignoreExistingState(process.cwd());
  } catch (error) {
    // Commands that write nothing must still work in a read-only checkout.
    process.stderr.write(`warning: cannot exclude the keys in .local/ from git: ${(error as Error).message}\n`);
  }

  runAlone(load(file), args);
}
