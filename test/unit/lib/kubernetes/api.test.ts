import { equal, rejects } from "assert/strict";
import { once } from "events";
import { writeFileSync } from "fs";
import { createServer } from "http";
import { AddressInfo } from "net";
import { join } from "path";
import { stringify } from "yaml";
import { connectToApi } from "../../../../lib/kubernetes/api";
import { useTempDir } from "../../../support/runner/temp-dir";

describe("connectToApi", () => {
  const server = createServer((request, response) => response.end(request.headers.authorization));
  const directory = useTempDir();

  before(async () => {
    await once(server.listen(0, "127.0.0.1"), "listening");
  });

  after(() => {
    server.close();
  });

  it("reads a token file relative to the kubeconfig, and ignores incomplete entries", async () => {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const config = {
      clusters: [{ name: "test", cluster: { server: url, "insecure-skip-tls-verify": true } }],
      users: [{ name: "ci", user: { tokenFile: "token" } }],
      contexts: [
        { name: "unused", context: { cluster: "", user: "" } },
        { name: "test", context: { cluster: "test", user: "ci" } },
      ],
    };
    writeFileSync(join(directory, "config"), stringify(config));
    writeFileSync(join(directory, "token"), "projected\n");

    const api = await connectToApi({ kubeconfig: join(directory, "config"), context: "test" });

    equal((await api("GET", "/version")).body, "Bearer projected");
  });

  it("does not quote an invalid kubeconfig, which contains credentials", async () => {
    const connect = connectToApi({ kubeconfig: 'users: [{ token: "hunter2" \n', context: "test" });

    await rejects(connect, ({ message }: Error) => message.startsWith("cannot read") && !message.includes("hunter2"));
  });
});
