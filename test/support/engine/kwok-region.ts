// The fake region, for a program that deploys agents with the real Kubernetes provider. kwok's pods cannot run a command,
// so the requests that an update sends through one go to the fake ACL API.

import { createRequire } from "module";
import { join } from "path";
import type { PodShell } from "../../../lib/kubernetes/exec";
import { runInFakePod } from "./fake-acl";
import { createFakeTransports as createPlainTransports } from "./region";

export function createFakeTransports(): readonly unknown[] {
  const shell: PodShell = (_, script) => runInFakePod(script);

  // The program is a copy of this checkout.
  const exec = createRequire(join(process.cwd(), "index.ts"))("./lib/kubernetes/exec") as object;
  Object.assign(exec, { connectToPods: () => Promise.resolve(shell) });

  return createPlainTransports();
}
