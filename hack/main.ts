import { Command } from "@commander-js/extra-typings";
import { runCliAndExit, Subcommand } from "../cli/framework/command";

/** The development commands, by npm script name. Only the one that runs is loaded. */
export const devCommands: Readonly<Record<string, () => Promise<{ readonly command: Subcommand }>>> = {
  bench: () => import("../lab/bench/bench"),
  drill: () => import("../lab/drill"),
  expected: () => import("../local/expected"),
  pictures: () => import("../lab/pictures/pictures"),
  site: () => import("../site/site"),
  "test:ahead": () => import("../test/ahead"),
  "test:consul": () => import("../test/with-consul"),
  tour: () => import("../lab/tour"),
  translations: () => import("../site/translations"),
};

export async function main(): Promise<void> {
  const requested = devCommands[process.argv[2] ?? ""];
  const loaders = requested === undefined ? Object.values(devCommands) : [requested];
  const modules = await Promise.all(loaders.map((load) => load()));

  runCliAndExit(
    new Command("npm run"),
    modules.map(({ command }) => command),
  );
}
