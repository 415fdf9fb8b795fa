import { formatSection } from "../lib/contents/format";
import { configOf, defineTask, interruption, Misuse, showProgress } from "../local/command";
import { connect, loadFolders, Report } from "./contents-actions/context";
import { diff } from "./contents-actions/diff";
import { pull } from "./contents-actions/pull";
import { push } from "./contents-actions/push";
import { kindOfPath, select } from "./contents-actions/selection";
import { WayOptions } from "./servers";
import { readStack } from "./stack";
import { unanswered, wayFlags } from "./stack-task";

interface Arguments {
  readonly action: string;
  readonly stack: string;
  readonly folder: string | undefined;
  readonly paths: readonly string[];
}

function parseArguments([action = "", stack, ...rest]: readonly string[]): Arguments {
  if (!["pull", "diff", "push"].includes(action) || stack === undefined) {
    throw new Misuse("expected pull, diff or push and a stack, for example: npm run contents -- diff prod");
  }

  const paths = rest.filter((argument) => kindOfPath(argument) !== undefined);
  const folders = rest.filter((argument) => kindOfPath(argument) === undefined);
  const pathHint = "A PATH is relative to the folder and starts with kv, entries, queries or services";
  if (folders.length > 1) throw new Misuse(`expected one folder, got ${folders.join(", ")}. ${pathHint}`);
  if (action === "push" && paths.length === 0) throw new Misuse(`push needs a PATH. ${pathHint}`);
  return { action, stack, folder: folders[0], paths };
}

/** @param cloud replaces the ECS API in tests */
export const contentsTask = (cloud?: WayOptions["cloud"]) =>
  defineTask({
    name: "contents",
    usage: "-- pull|diff|push STACK [FOLDER] [PATH…] [OPTION…]",
    about: "manage KV and config entries as code",
    before: `  pull  copies from Consul into the folder
  diff  shows how Consul differs from the folder
  push  writes each PATH to Consul, overwriting manual changes; deletes an item that is named exactly and has no file

FOLDER defaults to consul:contents and the folders of consul:apps. A PATH is an item, file or directory in a folder, such
as kv/config/orders, entries/web.hcl or entries/service-defaults/web. See docs/contents.md.`,
    after:
      "Exit status: 0 on success, 1 if something differs or a pull is incomplete, 2 on an error, 130 after Ctrl-C.",
    flags: {
      json: { type: "boolean", about: "print JSON, without values; a list if there are several folders" },
      names: { type: "boolean", about: "diff: print only names, for shared logs" },
      overwrite: { type: "boolean", about: "pull: replace files that differ from Consul" },
      prune: { type: "boolean", about: "push: also delete managed items under PATH that no longer have a file" },
      without: {
        type: "string",
        multiple: true,
        default: [] as string[],
        value: "PREFIX",
        about: "skip keys with this prefix in this run; .consulignore skips them permanently",
      },
      ...wayFlags,
    },
    takesNames: true,
    run: async ({ flags, names, write }) => {
      const { action, stack: stackName, folder, paths } = parseArguments(names);
      const options = { ...flags, config: configOf(flags.config), cloud };

      const runAction = async (): Promise<Report[]> => {
        const stack = await readStack(stackName, options);
        const desired = loadFolders(stack, folder, action === "pull");
        for (const line of formatSection("Check these files:", desired.warnings)) showProgress(line);

        const context = { client: connect(stack, options), desired, selection: select(desired, paths, flags.without) };
        showProgress(`reading the contents of ${stack.name}`);
        if (action === "pull") return pull(context, flags.overwrite === true);
        if (action === "diff") return diff(context, flags.names === true);
        return push(context, flags.prune === true);
      };
      const reports = await Promise.race([interruption(), runAction().catch(unanswered)]);
      showProgress("", true);
      if (typeof reports === "string") {
        showProgress(`${action} was interrupted. It is safe to run it again`);
        return 130;
      }

      const json = reports.map((report) => report.json);
      const lines = flags.json
        ? [JSON.stringify(json.length === 1 ? json[0] : json, null, 2)]
        : reports.flatMap((report) => report.lines);
      write(`${lines.join("\n")}\n`);
      return Math.max(...reports.map(({ status }) => status));
    },
  });

export const task = contentsTask();
