import { deepEqual } from "assert/strict";
import { delimiter } from "path";
import { findChangedSettings } from "../../../../cli/pipeline/deployed-settings";
import { fakePulumi } from "../../../support/fakes/pulumi";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

// The move of a failed server depends on this: it cannot wait for a full update after an upgrade of the package.
describe("a required setting that is added to a deployed stack", () => {
  const directory = useTempDirPerTest();
  const { PATH = "" } = process.env;

  afterEach(() => (process.env.PATH = PATH));

  function compare(version: string, enabled: boolean): Promise<string[]> {
    const history = [{ kind: "update", result: "succeeded", config: { "consul:agents": { objectValue: {} } } }];
    const config = { "consul:version": { value: version }, "consul:agents": { objectValue: { cache: { enabled } } } };
    const script = `[ "$1" = config ] && echo '${JSON.stringify(config)}' || echo '${JSON.stringify(history)}'; exit`;

    fakePulumi(directory, {}, {}, script);
    process.env.PATH = directory + delimiter + PATH;
    return findChangedSettings("acme/consul/prod", "consul", { cwd: directory });
  }

  it("is no change if it has the deployed value", async () => deepEqual(await compare("1.22.7", false), []));

  it("is a change otherwise", async () => deepEqual(await compare("2.1.1", true), ["consul:agents", "consul:version"]));
});
