import { existsSync, readFileSync } from "fs";
import { resolve } from "path";
import { compileController } from "../../checkout";
import { shop } from "../../pod-objects";
import { agentPods } from "../kubernetes/pod-status";
import type { Files } from "./loader";

/** The controller under test. */
export interface Program {
  readonly files: Files;
  readonly sweepKnowsController: boolean;
}

/** @param checkout another version of this repository */
export function buildProgram(checkout = resolve(__dirname, "../../../../..")): Program {
  // Up to 0.7.0, it was in lib/scripts/.
  const sweepScript = ["lib/host/shared/sweep.sh", "lib/scripts/sweep.sh"]
    .map((path) => resolve(checkout, path))
    .find(existsSync);

  return {
    files: compileController(checkout, { agentPods, agentPort: 8500, namespaces: [shop] }),
    sweepKnowsController: readFileSync(sweepScript ?? "", "utf8").includes("pod:"),
  };
}
