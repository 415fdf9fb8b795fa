import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { ChildProcessByStdio, execFile, execFileSync, spawn } from "child_process";
import { once } from "events";
import { writeFileSync } from "fs";
import { dirname, join } from "path";
import { createInterface } from "readline";
import { Readable } from "stream";
import { promisify } from "util";
import { mirror } from "../../cli/commands/mirror/mirror";
import { logToStderr } from "../../cli/tools/progress";
import { findTool } from "../../hack/tools/find";
import { pinnedVersion } from "../../lib/consul/versions/releases";
import { appendToPath } from "../support/engine/pulumi-cli";
import { useTempDir } from "../support/runner/temp-dir";

describe("npm run mirror -- --image", function () {
  this.timeout("10m");
  let crane: string;
  const directory = useTempDir();
  let registry: ChildProcessByStdio<null, null, Readable>;
  let address: string;
  const runCrane = async (...args: string[]) => (await promisify(execFile)(crane, args)).stdout.trim();

  before(async () => {
    crane = await findTool("crane", logToStderr);
    appendToPath(dirname(crane));
    registry = spawn(crane, ["registry", "serve", "--address", "127.0.0.1:0"], { stdio: ["ignore", "ignore", "pipe"] });
    for await (const line of createInterface(registry.stderr)) {
      const port = /serving on port (\d+)/.exec(line)?.[1] ?? /127\.0\.0\.1:(\d+)/.exec(line)?.[1];
      if (port === undefined) continue;
      address = `127.0.0.1:${port}`;
      break;
    }

    writeFileSync(join(directory, "consul"), "not really");
    execFileSync("tar", ["-cf", join(directory, "layer.tar"), "-C", directory, "consul"]);
    await runCrane("append", "-f", join(directory, "layer.tar"), "-t", `${address}/hashicorp/consul:${pinnedVersion}`);
  });

  after(async () => {
    if (registry.exitCode === null && registry.kill()) await once(registry, "exit");
  });

  it("copies the image to another registry and returns the registry and digest settings", async () => {
    const from = `${address}/hashicorp/consul`;
    const settings = await mirror({ image: `${address}/ops/`, imageFrom: from }, () => undefined);

    const digest = await runCrane("digest", `${from}:${pinnedVersion}`);
    match(digest, /^sha256:[0-9a-f]{64}$/);
    deepEqual(settings.slice(0, 2), [`consul:imageRegistry: ${address}/ops`, `consul:imageDigest: ${digest}`]);
    match(settings.slice(2).join("\n"), /^#.*consul:registryCredentials\.password --secret$/m);
    equal(await runCrane("digest", `${address}/ops/consul:${pinnedVersion}`), digest);
  });

  it("copies the images of the cache and the controller too, and prints commands that set them", async () => {
    const imageFrom = `${address}/hashicorp/consul`;
    const cacheFrom = `${address}/library/nginx:1.2.3-alpine`;
    const controllerFrom = `${address}/library/node:4.5.6-alpine`;
    for (const source of [cacheFrom, controllerFrom]) {
      await runCrane("mutate", "--label", `name=${source}`, "-t", source, `${imageFrom}:${pinnedVersion}`);
    }

    const sources = { imageFrom, cacheFrom, controllerFrom };
    const options = { image: `${address}/ops`, withCache: true, withController: true, ...sources };
    const settings = await mirror(options, () => undefined);

    for (const [name, source] of Object.entries({ cache: cacheFrom, controller: controllerFrom })) {
      const copy = source.replace("/library/", "/ops/");
      const digest = await runCrane("digest", source);
      equal(await runCrane("digest", copy), digest);
      ok(settings.includes(`#   pulumi config set -s STACK --path consul:agents.${name}.image ${copy}@${digest}`));
    }
  });

  it("reports why the copy failed if the source image does not exist", async () => {
    const from = `${address}/nobody/consul`;
    await rejects(
      mirror({ image: `${address}/ops2`, imageFrom: from }, () => undefined),
      /^Error: cannot copy 127\.0\.0\.1:\d+\/nobody\/consul:\S+ to \S+: .*\. Check `docker login` for both registries$/,
    );
    await rejects(runCrane("digest", `${address}/ops2/consul:${pinnedVersion}`));
  });
});
