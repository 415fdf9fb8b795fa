import { deepEqual, equal } from "assert/strict";
import { execFile } from "child_process";
import { once } from "events";
import { createServer } from "http";
import { AddressInfo } from "net";
import { promisify } from "util";
import { readScript, stripComments } from "../../../../../lib/consul/scripts";
import { withFakeCommands } from "../../../../support/fakes/commands";
import { listTrackedFiles, readProjectFile } from "../../../../support/project/project-files";
import { useCleanups } from "../../../../support/runner/cleanup";

describe("scripts on a host with a system-wide proxy", () => {
  const defer = useCleanups();

  /** @returns the URL of a server that responds with this text */
  async function serve(text: string): Promise<string> {
    const server = createServer((_, response) => response.end(text)).listen(0, "127.0.0.1");
    defer(() => void server.close());
    await once(server, "listening");
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  const requests = {
    "host/shared/api.sh": "api_call GET status/leader; api_call GET status/peers",
    "transport/requests.sh": `printf 'url = "/v1/status/%s"\\n' leader peers | send_requests`,
  };

  for (const [path, calls] of Object.entries(requests)) {
    it(`send the requests of ${path} directly to Consul`, async () => {
      const variables = {
        CONSUL_HTTP_ADDR: await serve("consul "),
        http_proxy: await serve("proxy "),
        no_proxy: "localhost",
      };
      const script = readScript(path as keyof typeof requests) + calls;

      const { stdout } = await withFakeCommands({}, ({ directory, environment }) =>
        promisify(execFile)("sh", ["-c", script], { cwd: directory, env: { ...environment, ...variables } }),
      );

      equal(stdout, "consul consul ");
    });
  }

  it("use it only to download Consul", () => {
    const mayUseProxy = (line: string): boolean =>
      /\bcurl (?!--version)[-"$]/.test(line) && !/no_?proxy[ =]'\*'/.test(line);
    const scripts = listTrackedFiles().filter((path) => /^lib\/.*\.sh$/.test(path));

    const proxied = scripts.filter((path) => stripComments(readProjectFile(path)).split("\n").some(mayUseProxy));

    deepEqual(proxied, ["lib/host/shared/install.sh"]);
  });
});
