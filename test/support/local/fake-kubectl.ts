import { chmodSync, writeFileSync } from "fs";
import { createServer, IncomingMessage, Server } from "http";
import { join } from "path";
import { serverStatefulSetName } from "../../../lib/consul/pod/pod";
import { ServerPods } from "./kube-cluster";
import { ExecResult } from "./pods";

/** A standalone script that forwards its arguments and stdin to the test process, which owns the pods. */
const clientScript = `#!${process.execPath}
const args = process.argv.slice(2);
const request = require("http").request({ socketPath: process.env.FAKE_KUBECTL, method: "POST" }, (response) => {
  let text = "";
  response.on("data", (chunk) => (text += chunk)).on("end", () => {
    const { code, output } = JSON.parse(text);
    (code === 0 ? process.stdout : process.stderr).write(output, () => process.exit(code));
  });
});
let input = "";
const send = () => request.end(JSON.stringify({ args, input }));
if (!args.includes("-i")) send();
else process.stdin.on("data", (chunk) => (input += chunk)).on("end", send);
`;

/**
 * A fake `kubectl` for pods that run without an API server. It lists the server pods, runs commands in them and prints
 * their logs. Any other `get` or `describe` returns nothing.
 */
export class FakeKubectl {
  private constructor(private readonly server: Server) {}

  /** @param directory where to write the executable; must be on PATH */
  static async start(directory: string, servers: ServerPods, context: string): Promise<FakeKubectl> {
    writeFileSync(join(directory, "kubectl"), clientScript);
    chmodSync(join(directory, "kubectl"), 0o755);

    const socket = join(directory, "kubectl.socket");
    process.env.FAKE_KUBECTL = socket;
    const server = createServer((request, response) => {
      void readBody(request)
        .then((text) => {
          const { args, input } = JSON.parse(text) as { args: string[]; input: string };
          const options = args.filter(isGlobalOption);
          const command = args.filter((arg) => !isGlobalOption(arg));
          const targetsCluster = options.includes(`--context=${context}`) && options.includes("--namespace=consul");
          if (!targetsCluster) return rejectCommand(args);
          return handleCommand(servers, command, input);
        })
        .catch((error: unknown) => ({ code: 1, output: `error: ${(error as Error).message}\n` }))
        .then((result) => response.end(JSON.stringify(result)));
    });
    await new Promise<void>((resolve) => server.listen(socket, resolve));
    return new FakeKubectl(server);
  }

  stop(): void {
    this.server.close();
    delete process.env.FAKE_KUBECTL;
  }
}

const isGlobalOption = (arg: string) => /^--(context|namespace)=/.test(arg);
const rejectCommand = (args: readonly string[]): ExecResult => ({ code: 1, output: `error: ${args.join(" ")}\n` });

async function handleCommand(servers: ServerPods, args: readonly string[], input: string): Promise<ExecResult> {
  const pods = new Map([...servers.pods].map(([ordinal, pod]) => [`${serverStatefulSetName}-${ordinal}`, pod]));
  const [verb = "", resource = ""] = args;

  if (verb === "exec") {
    const [, interactive, name = "", ...rest] = args;
    const pod = pods.get(name);
    if (!pod) return { code: 1, output: `Error from server (NotFound): pods "${name}" not found\n` };
    if (interactive !== "-i" || rest.slice(0, 3).join(" ") !== "-c consul --") return rejectCommand(args);
    return pod.exec(rest.slice(3), { input });
  }
  if (verb === "logs") return { code: 0, output: pods.get(resource.replace("pod/", ""))?.log() ?? "" };
  if (verb === "get" && resource === "pods" && args.includes("json")) {
    const items = [...pods.keys()].map((name) => ({ metadata: { name }, status: { phase: "Running" } }));
    return { code: 0, output: JSON.stringify({ items }) };
  }
  return ["get", "describe"].includes(verb) ? { code: 0, output: "" } : rejectCommand(args);
}

async function readBody(request: IncomingMessage): Promise<string> {
  let text = "";
  for await (const chunk of request) text += String(chunk);
  return text;
}
