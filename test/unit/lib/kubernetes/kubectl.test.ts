import { equal, ok, rejects } from "assert/strict";
import { existsSync } from "fs";
import { relative } from "path";
import { getTable, readConsulLog } from "../../../../lib/kubernetes/kubectl";
import { FakeCommands, withFakeCommands } from "../../../support/fakes/commands";

describe("kubectl", () => {
  const contents = "apiVersion: v1\nkind: Config\n";
  const readKubeconfig = (kubeconfig: string) => getTable({ namespace: "consul", kubeconfig }, "pods");

  function withKubectl(test: (fakes: FakeCommands) => Promise<void>, script = 'cat "$KUBECONFIG"'): Promise<void> {
    return withFakeCommands({ kubectl: `#!/bin/sh\n${script}\n` }, async (fakes) => {
      const { PATH, HOME } = process.env;
      Object.assign(process.env, { PATH: fakes.environment.PATH, HOME: fakes.directory });
      await test(fakes).finally(() => Object.assign(process.env, { PATH, HOME }));
    });
  }

  it("accepts a kubeconfig as its contents or as a path, and keeps the user's file", () =>
    withKubectl(async ({ file }) => {
      const path = file("config", contents);

      for (const kubeconfig of [contents, path, relative(process.cwd(), path), "~/config"]) {
        equal(await readKubeconfig(kubeconfig), contents, kubeconfig);
      }
      ok(existsSync(path));
    }));

  it("passes the range of a log", () =>
    withKubectl(async () => {
      const query = { tail: -1, sinceTime: "2027-06-01T02:30:01Z", previous: true };
      equal(
        await readConsulLog({ namespace: "consul" }, "p", query),
        "--namespace=consul logs p --container=consul --previous --timestamps --tail=-1 --since-time=2027-06-01T02:30:01Z\n",
      );
    }, 'echo "$@"'));

  it("reports a path that does not exist", () =>
    withKubectl(async ({ directory }) => {
      await rejects(
        readKubeconfig(`${directory}/missing`),
        /consul:cluster\.kubeconfig is neither a kubeconfig nor the path of a file on this machine/,
      );
    }));
});
