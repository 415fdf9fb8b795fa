import { equal, ok, rejects } from "assert/strict";
import { existsSync } from "fs";
import { relative } from "path";
import { kubectl } from "../../../../lib/transport/kubectl";
import { FakeCommands, withFakeCommands } from "../../../support/fake-commands";

describe("kubectl", () => {
  const contents = "apiVersion: v1\nkind: Config\n";
  const readKubeconfig = (kubeconfig: string) => kubectl({ namespace: "consul", kubeconfig }, ["config", "view"]);

  function withKubectl(test: (fakes: FakeCommands) => Promise<void>): Promise<void> {
    return withFakeCommands({ kubectl: '#!/bin/sh\ncat "$KUBECONFIG"\n' }, async (fakes) => {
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

  it("reports a path that does not exist", () =>
    withKubectl(async ({ directory }) => {
      await rejects(
        readKubeconfig(`${directory}/missing`),
        /consul:cluster\.kubeconfig is neither a kubeconfig nor the path of a file on this machine/,
      );
    }));
});
