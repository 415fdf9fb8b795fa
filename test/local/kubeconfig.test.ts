// The real kubectl and the real CLI, against two API servers on loopback that record who calls them.
import { deepEqual, doesNotMatch, equal, match, ok } from "assert/strict";
import { spawn } from "child_process";
import { once } from "events";
import { chmodSync, copyFileSync, readFileSync } from "fs";
import { createServer } from "https";
import type { AddressInfo } from "net";
import { delimiter, dirname, join } from "path";
import { text } from "stream/consumers";
import { TLSSocket } from "tls";
import { stringify } from "yaml";
import { prodOutputs } from "../../cli/offline/fixtures";
import { programDir } from "../../cli/project/paths";
import { stackConfig } from "../../cli/project/stack-file";
import { reservePorts } from "../../cli/tools/ports";
import { connectToApi } from "../../lib/kubernetes/api";
import { forwardPort } from "../../lib/kubernetes/kubectl";
import { shellQuote } from "../../lib/util/escape";
import { ackClusterId } from "../support/alicloud/account";
import { createCertificate } from "../support/alicloud/certificate";
import { FakeAlicloud, startFakeAlicloud } from "../support/alicloud/server";
import { fakePulumi } from "../support/fakes/pulumi";
import { Files, writeFiles } from "../support/project/files";
import { useTempDirPerTest } from "../support/runner/temp-dir";
import { findToolOrSkip } from "../support/runner/tools";

const otherContext = "272-c1111111111111111111111111111111a";
const ownContext = `272-${ackClusterId}`;

/** Each request, as the name of the server and the credential that it received. */
const requests: string[] = [];

/** The status of every response to these credentials. */
const rejections: Readonly<Record<string, number>> = { "Bearer expired": 401, "Bearer revoked": 403 };

/** Starts an API server that has no pods, and returns its entry in a kubeconfig. */
async function startApiServer(name: string) {
  const { key, cert } = await createCertificate(["localhost"]);
  const server = createServer({ key, cert, requestCert: true, rejectUnauthorized: false }, (request, response) => {
    const path = request.url?.split("?")[0] ?? "";
    const certificate = request.socket instanceof TLSSocket ? request.socket.getPeerX509Certificate() : undefined;
    const credential = request.headers.authorization ?? certificate?.subject;
    requests.push(`${name} ${credential}`);

    const responses: Readonly<Record<string, object>> = {
      "/api": { kind: "APIVersions", versions: ["v1"] },
      "/apis": { kind: "APIGroupList", groups: [] },
      "/api/v1": { kind: "APIResourceList", resources: [{ name: "pods", kind: "Pod", namespaced: true }] },
      "/api/v1/namespaces/consul/pods": { apiVersion: "v1", kind: "PodList", items: [] },
    };
    const status = rejections[credential ?? ""] ?? (path in responses ? 200 : 403);
    response.writeHead(status, { "content-type": "application/json" });
    response.end(JSON.stringify(status === 200 ? responses[path] : {}));
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");

  const { port } = server.address() as AddressInfo;
  return { server: `https://127.0.0.1:${port}`, "certificate-authority-data": Buffer.from(cert).toString("base64") };
}

/** As ACK issues it: only the context's name tells two clusters apart. */
function createKubeconfig(context: string, cluster: object, user: object) {
  return {
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "kubernetes", cluster }],
    users: [{ name: "272", user }],
    contexts: [{ name: context, context: { cluster: "kubernetes", user: "272" } }],
    "current-context": context,
  };
}

describe("a user's kubeconfig", () => {
  const directory = useTempDirPerTest();
  const originalPath = process.env.PATH ?? "";
  let cloud: FakeAlicloud;
  let first: Awaited<ReturnType<typeof startApiServer>>;
  let second: typeof first;

  before(async function () {
    process.env.PATH = dirname(await findToolOrSkip(this, "kubectl")) + delimiter + originalPath;
    [first, second, cloud] = await Promise.all([
      startApiServer("first"),
      startApiServer("second"),
      startFakeAlicloud(),
    ]);

    const kubeconfig = stringify(createKubeconfig(ownContext, second, { token: "from-ack" }));
    cloud.account.clusters = cloud.account.clusters.map((cluster) => ({ ...cluster, kubeconfig }));
  });

  after(() => {
    process.env.PATH = originalPath;
    cloud.stop();
  });

  /** Runs a program with KUBECONFIG set to the files. */
  async function run([file = "", ...args]: readonly string[], kubeconfigs: Files, variables: NodeJS.ProcessEnv = {}) {
    requests.length = 0;
    writeFiles(directory, kubeconfigs);
    const env = {
      ...process.env,
      ...cloud.env,
      HOME: directory,
      PATH: [directory, process.env.PATH].join(delimiter),
      KUBECONFIG: Object.keys(kubeconfigs)
        .map((name) => join(directory, name))
        .join(delimiter),
      ...variables,
    };

    const child = spawn(file, args, { cwd: programDir, env });
    child.stdin.end(variables.TYPED);
    const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]);
    return { reached: [...new Set(requests)], output: stdout + stderr };
  }

  function prepareCli(cluster: object, ...args: string[]): string[] {
    const config = { ...stackConfig("dev"), "consul:cluster": JSON.stringify(cluster), "consul:backups": "{}" };
    const caCertificate = Buffer.from(first["certificate-authority-data"], "base64").toString();
    fakePulumi(directory, config, { ...prodOutputs, caCertificate, managementToken: "token", gossipKeys: ["key"] });
    return [process.execPath, "cli/bin.js", ...args];
  }

  describe("with ackClusterId", () => {
    const noAccessKey = { ALICLOUD_ACCESS_KEY: "", ALICLOUD_SECRET_KEY: "" };
    const exec = (kubeconfigs: Files, env?: NodeJS.ProcessEnv, ...flags: string[]) => {
      const command = ["exec", "--stack", "dev", ...flags, "--", "consul", "kv", "delete", "-recurse", "config/"];
      return run(prepareCli({ ackClusterId }, ...command), kubeconfigs, env);
    };
    const other = () => createKubeconfig(otherContext, first, { token: "other" });
    const own = (cluster: object = second) => createKubeconfig(ownContext, cluster, { token: "own" });

    /** What kubectl itself merges into one file: both contexts, with the first cluster and the first user. */
    async function flatten(): Promise<string> {
      return (await run(["kubectl", "config", "view", "--flatten"], { a: other(), b: own() })).output;
    }

    it("reaches that cluster, wherever KUBECONFIG lists its file, with or without an AccessKey", async () => {
      deepEqual((await exec({ a: other(), b: own() })).reached, ["second Bearer own"]);
      deepEqual((await exec({ a: other(), b: own(), c: other() }, noAccessKey)).reached, ["second Bearer own"]);
      deepEqual((await exec({ b: own(), a: other() }, noAccessKey)).reached, ["second Bearer own"]);
    });

    it("reaches that cluster if --context names its context", async () => {
      const { reached } = await exec({ a: other(), b: own() }, {}, "--context", ownContext);
      deepEqual(reached, ["second Bearer own"]);
    });

    it("uses ACK's kubeconfig if a merge has pointed the context at another cluster", async () => {
      deepEqual((await exec({ merged: await flatten() })).reached, ["second Bearer from-ack"]);
      deepEqual((await exec({ merged: own(first) })).reached, ["second Bearer from-ack"]);
    });

    it("uses ACK's kubeconfig if the context has expired, was revoked or cannot be reached, and says so", async () => {
      const unused = await reservePorts();
      const kubeconfigs = [
        createKubeconfig(ownContext, second, { token: "expired" }),
        createKubeconfig(ownContext, second, { token: "revoked" }),
        own({ ...second, server: `https://127.0.0.1:${unused.ports[0]}` }),
      ];

      for (const kubeconfig of kubeconfigs) {
        const { reached, output } = await exec({ kubeconfig });
        equal(reached.at(-1), "second Bearer from-ack", output);
        match(output, /your context 272-\w+ does not work .* Using the kubeconfig from ACK/);
      }
      await unused.release();
    });

    it("reaches no cluster if that may have happened and ACK cannot be queried", async () => {
      const merged = await flatten();

      for (const kubeconfig of [merged, merged.replaceAll(otherContext, "staging")]) {
        const { reached, output } = await exec({ kubeconfig }, noAccessKey);
        deepEqual(reached, []);
        match(output, /may be another cluster.*Set KUBECONFIG to a file that has only this cluster/);
        doesNotMatch(output, /--context/);
      }
    });

    it("keeps using a context with another address, an alias, or entries in other files", async () => {
      const { clusters, users, contexts } = own();
      const alias = { name: "alias", context: { cluster: "kubernetes", user: "272", namespace: "orders" } };
      const privateEndpoint = { ...second, server: second.server.replace("127.0.0.1", "localhost") };
      const tunnel = { server: second.server, "insecure-skip-tls-verify": true };

      for (const files of [
        { a: own(privateEndpoint) },
        { a: own(tunnel) },
        { a: { ...own(), contexts: [alias, ...contexts] } },
      ]) {
        deepEqual((await exec(files)).reached, ["second Bearer own"]);
      }
      deepEqual((await exec({ a: { contexts }, b: { clusters, users } }, noAccessKey)).reached, ["second Bearer own"]);
    });
  });

  describe("with a credential plugin", () => {
    const apiVersion = "client.authentication.k8s.io/v1";

    /** Returns a kubeconfig in another folder than the working directory, with a plugin beside it. */
    function withPlugin(script: string, exec: object = {}, user: object = {}): Files {
      writeFiles(directory, { "bin/login": `#!/bin/sh\n${script}\n` });
      chmodSync(join(directory, "bin/login"), 0o755);

      const plugin = { apiVersion, command: "./bin/login", interactiveMode: "IfAvailable", env: null, ...exec };
      return { config: createKubeconfig("dev", second, { exec: plugin, ...user }) };
    }
    const respond = (status: object) =>
      `cat <<END\n${JSON.stringify({ apiVersion, kind: "ExecCredential", status })}\nEND`;
    const cli = (command: string) => prepareCli({ context: "dev" }, command, "--stack", "dev");

    for (const command of ["status", "verify"]) {
      it(`shows its request to log in once, in ${command}`, async () => {
        const files = withPlugin(`echo "Enter the code ABCD" >&2\n${respond({ token: "logged-in" })}`);
        const { reached, output } = await run(cli(command), files);

        deepEqual(reached, ["second Bearer logged-in"]);
        equal(output.match(/Enter the code ABCD/g)?.length, 1, output);
        ok(!output.includes("logged-in"));
      });
    }

    it("passes on what the user types in a terminal", async () => {
      const files = withPlugin(`read -r code\n${respond({ token: "$code" })}`, { interactiveMode: "Always" });
      const inTerminal = ["script", "-qec", cli("status").map(shellQuote).join(" "), "/dev/null"];

      deepEqual((await run(inTerminal, files, { TYPED: "123456\n" })).reached, ["second Bearer 123456"]);
    });

    it("passes on a client certificate", async () => {
      const { key, cert } = await createCertificate(["ana"]);
      const files = withPlugin(respond({ clientCertificateData: cert, clientKeyData: key }));

      deepEqual((await run(cli("status"), files)).reached, ["second CN=ana"]);
    });

    it("finds the plugin although the kubeconfig gives it another PATH", async () => {
      const exec = { command: "log-in", env: [{ name: "PATH", value: "/usr/bin:/bin" }] };
      const files = withPlugin(respond({ token: "found" }), exec);
      copyFileSync(join(directory, "bin/login"), join(directory, "log-in"));

      const { reached } = await run(cli("verify"), files);

      deepEqual(reached, ["second Bearer found"]);
    });

    it("names a plugin that fails or is missing, and does not quote its output", async () => {
      const failed = await run(cli("verify"), withPlugin("echo hunter2; echo 'login denied' >&2; exit 3"));
      match(failed.output, /login denied/);
      match(failed.output, /plugin \.\/bin\/login returned no credentials \(exit code 3\)/);
      ok(!failed.output.includes("hunter2"));

      const missing = await run(cli("verify"), withPlugin("", { command: "no-such-login", installHint: "Ask Ana" }));
      match(missing.output, /no-such-login.*Ask Ana/);
    });

    it("ends a port forward whose plugin fails, so that the tunnel can start another", async () => {
      writeFiles(directory, withPlugin("exit 1"));
      let exits = 0;
      const forward = forwardPort(
        { namespace: "consul", kubeconfig: join(directory, "config") },
        "p",
        8500,
        () => exits++,
      );

      match(await forward.localPort.then(String, String), /returned no credentials/);
      equal(exits, 1);
    });

    it("gives the plugin what kubectl gives it", async () => {
      const log = join(directory, "calls");
      const exec = { provideClusterInfo: true, args: ["a b"], env: [{ name: "TEAM", value: "platform" }] };
      const record = `echo "[\\"$1\\", \\"$TEAM\\", $KUBERNETES_EXEC_INFO]" | tr -d '\\n' >>${log}; echo >>${log}`;
      const files = withPlugin(`${record}\n${respond({ token: "t" })}`, exec);

      await run(["kubectl", "get", "--raw", "/api"], files);
      await (
        await connectToApi({ kubeconfig: join(directory, "config") })
      )("GET", "/api");

      const calls = readFileSync(log, "utf8")
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line) as unknown);
      deepEqual(calls.at(-1), calls[0]);
    });

    it("prefers a static token, as kubectl does", async () => {
      const files = withPlugin("exit 1", {}, { token: "static" });

      deepEqual((await run(["kubectl", "get", "--raw", "/api"], files)).reached, ["second Bearer static"]);
      deepEqual((await run(cli("verify"), files)).reached, ["second Bearer static"]);
    });
  });

  describe("is accepted by both kubectl and the API client", () => {
    const render = (cluster: object = second) => stringify(createKubeconfig("dev", cluster, { token: "own" }));
    const variants: Readonly<Record<string, () => string | Buffer>> = {
      "with CRLF and a byte-order mark": () => `\ufeff${render().replaceAll("\n", "\r\n")}`,
      "with CR": () => render().replaceAll("\n", "\r"),
      "in UTF-16": () => Buffer.from(`\ufeff${render()}`, "utf16le"),
      "in big-endian UTF-16": () => Buffer.from(`\ufeff${render()}`, "utf16le").swap16(),
      "with names that YAML 1.1 reads as a date or a number": () =>
        render().replaceAll(": dev", ": 2026-10-01").replaceAll(": kubernetes", ": e2"),
      "with a merge key": () => render().replace("token: own", "<<: { token: own }"),
      "with 150 aliases of one anchor": () => `${render()}a: &a {}\nb: [${Array(150).fill("*a").join(", ")}]\n`,
      "with a repeated key": () => `current-context: old\n${render()}`,
      "with a second document": () => `${render()}---\n${render(first)}`,
      "with yes for true": () =>
        render({ server: second.server, "insecure-skip-tls-verify": true }).replace("true", "yes"),
    };

    for (const [name, create] of Object.entries(variants)) {
      it(name, async () => {
        await run(["kubectl", "get", "--raw", "/api"], { config: create() });
        deepEqual(new Set(requests.splice(0)), new Set(["second Bearer own"]));

        await (
          await connectToApi({ kubeconfig: join(directory, "config") })
        )("GET", "/api");
        deepEqual(requests, ["second Bearer own"]);
      });
    }
  });
});
