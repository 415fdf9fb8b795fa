import { equal, ok } from "assert/strict";
import { generateHostReadme, generateScriptPaths, hostReadmeFile, scriptPathsFile } from "../../hack/generate/scripts";
import { readScript, ScriptPath, stripComments } from "../../lib/consul/scripts";
import { readProjectFile } from "../support/project/project-files";

describe("the scripts", () => {
  it("are all in the type of their paths", async () => {
    equal(readProjectFile(scriptPathsFile), await generateScriptPaths(), "run `npm run expected`");
  });

  it("are in lib/host/ if they are deployed, whose table says what an edit restarts", async () => {
    equal(readProjectFile(hostReadmeFile), await generateHostReadme(), "run `npm run expected`");
  });

  const phrases: Readonly<Record<string, ScriptPath>> = {
    "the upload is incomplete": "remote/instance/apply.sh",
    "stopped for a recovery": "remote/instance/apply.sh",
    "configuration is invalid": "host/server/converge.sh",
    "Consul exits": "remote/instance/apply.sh",
    "has no leader": "host/server/converge.sh",
    "Consul does not answer": "host/server/converge.sh",
  };
  for (const [phrase, script] of Object.entries(phrases)) {
    it(`still print "${phrase}", which decides a retry or a hint`, () => {
      ok(readProjectFile("lib/update/changes/instance.ts").includes(phrase));
      ok(stripComments(readScript(script)).includes(phrase));
    });
  }
});
