import * as grpc from "@grpc/grpc-js";
import { ILanguageRuntimeServer, LanguageRuntimeService } from "@pulumi/pulumi/proto/language_grpc_pb";
import * as language from "@pulumi/pulumi/proto/language_pb";
import { PluginInfo } from "@pulumi/pulumi/proto/plugin_pb";
import { version } from "@pulumi/pulumi/version";
import { ChildProcess, spawn } from "child_process";
import { once } from "events";
import { Empty } from "google-protobuf/google/protobuf/empty_pb";

// A minimal Node.js language host, for a Pulumi CLI that was built from its Go module and therefore has none. It only
// starts the SDK's own program runner and policy runner. It does not install dependencies, run other plugins, or tell the
// engine which providers to download.

/** The runner's exit code after it has reported an error to the engine itself. */
const errorReportedExitCode = 32;

/** The `runtime.options` of Pulumi.yaml that affect how a program starts. */
interface RuntimeOptions {
  readonly typescript?: boolean;
  readonly nodeargs?: string;
}

/** The engine passes its address as the last argument. */
const engineAddress = process.argv.at(-1) ?? "";

let runner: ChildProcess | undefined;

async function runProgram(request: language.RunRequest): Promise<language.RunResponse> {
  const info = request.getInfo() ?? new language.ProgramInfo();
  const { typescript = true, nodeargs } = (info.getOptions()?.toJavaScript() ?? {}) as RuntimeOptions;
  const directory = info.getProgramDirectory();

  const args = [
    ...(nodeargs?.split(" ") ?? []),
    require.resolve("@pulumi/pulumi/cmd/run", { paths: [directory] }),
    ...["--monitor", request.getMonitorAddress()],
    ...["--engine", engineAddress],
    ...["--organization", request.getOrganization()],
    ...["--project", request.getProject()],
    ...["--root-directory", info.getRootDirectory()],
    ...["--stack", request.getStack()],
    ...["--pwd", directory],
    ...["--parallel", String(request.getParallel())],
    ...(request.getDryrun() ? ["--dry-run"] : []),
    info.getEntryPoint(),
  ];
  const env = {
    ...process.env,
    PULUMI_CONFIG: JSON.stringify(Object.fromEntries(request.getConfigMap().toArray())),
    PULUMI_CONFIG_SECRET_KEYS: JSON.stringify(request.getConfigsecretkeysList()),
    PULUMI_NODEJS_TYPESCRIPT: typescript ? "true" : undefined,
  };

  runner = spawn(process.execPath, args, { cwd: directory, env, stdio: ["ignore", "inherit", "inherit"] });
  const [code, signal] = (await once(runner, "exit")) as [number | null, string | null];

  const response = new language.RunResponse();
  if (code === errorReportedExitCode) response.setBail(true);
  else if (code !== 0) response.setError(`Program exited with non-zero exit code: ${code ?? signal ?? ""}`);
  return response;
}

/** Unlike Pulumi's own host, does not give the pack the stack's config. The pack then goes by the stack's name. */
function runPolicyPack(call: grpc.ServerWritableStream<language.RunPluginRequest, language.RunPluginResponse>): void {
  const { request } = call;
  if (request.getKind() !== "analyzer") {
    call.emit("error", { code: grpc.status.UNIMPLEMENTED });
    return;
  }

  const directory = request.getInfo()?.getProgramDirectory() ?? "";
  const policyRunner = require.resolve("@pulumi/pulumi/cmd/run-policy-pack", { paths: [directory] });
  const pack = spawn(process.execPath, [policyRunner, ...request.getArgsList(), directory], { cwd: directory });

  pack.stdout.on("data", (data: Buffer) => call.write(new language.RunPluginResponse().setStdout(data)));
  pack.stderr.on("data", (data: Buffer) => call.write(new language.RunPluginResponse().setStderr(data)));
  pack.on("close", (code) => {
    call.write(new language.RunPluginResponse().setExitcode(code ?? 1));
    call.end();
  });
  call.on("cancelled", () => pack.kill());
  process.on("exit", () => pack.kill());
}

/** Like Pulumi's own host, gives the program five seconds to exit. */
function interruptProgram(): void {
  const interrupted = runner;
  interrupted?.kill("SIGINT");
  setTimeout(() => interrupted?.kill("SIGKILL"), 5000);
}

/** Other methods fail with UNIMPLEMENTED. */
const handlers: Partial<ILanguageRuntimeServer> = {
  handshake: (_, respond) => respond(null, new language.LanguageHandshakeResponse()),
  getPluginInfo: (_, respond) => respond(null, new PluginInfo().setVersion(version)),
  getRequiredPackages: (_, respond) => respond(null, new language.GetRequiredPackagesResponse()),
  getProgramDependencies: (_, respond) => respond(null, new language.GetProgramDependenciesResponse()),
  about: (_, respond) => respond(null, new language.AboutResponse()),
  cancel: (_, respond) => {
    interruptProgram();
    respond(null, new Empty());
  },
  runPlugin: runPolicyPack,
  run: ({ request }, respond) => {
    runProgram(request).then(
      (response) => respond(null, response),
      (error: unknown) => respond(error as Error),
    );
  },
};

const server = new grpc.Server({ "grpc.max_receive_message_length": 400 * 1024 * 1024 });
server.addService(LanguageRuntimeService, handlers as grpc.UntypedServiceImplementation);

// The engine reads the port from the first line of output.
server.bindAsync("127.0.0.1:0", grpc.ServerCredentials.createInsecure(), (error, port) => {
  if (error) throw error;
  console.log(String(port));
});

// An engine that a test has killed cannot stop its plugins. It may be gone before this loads, so the launcher names it.
setInterval(() => {
  if (process.ppid !== Number(process.env.ENGINE_PID)) process.exit(1);
}, 1000).unref();
