import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "fs";
import { join } from "path";
import ts from "typescript";
import { unknownValue } from "../../components/pulumi/decrypted-state";
import { toPolicyResource } from "../../cli/commands/preview/preview";
import { ProgramRun } from "../../cli/offline/run-program";
import { programDir } from "../../cli/project/paths";
import { recommendedVersion } from "../../lib/consul/versions/releases";
import { findViolations } from "../../policy/rules";
import {
  createExampleRepository,
  controllerFields,
  exampleOutputs,
  outputsWithController,
  pickControllerFields,
  runExample,
  springAccess,
} from "../support/program/example";

/** Parsed files from this project's node_modules, by path and module resolution strategy. */
const packageFiles = new Map<string, ts.SourceFile | undefined>();

/** Returns what `tsc -p` would print. Files in this project's node_modules are parsed only once. */
function typeCheck(project: string): string {
  const fail = ({ messageText }: ts.Diagnostic) => {
    throw new Error(ts.flattenDiagnosticMessageText(messageText, "\n"));
  };
  const parsed = ts.getParsedCommandLineOfConfigFile(
    project,
    {},
    { ...ts.sys, onUnRecoverableConfigFileDiagnostic: fail },
  );
  if (parsed === undefined) throw new Error(`cannot read ${project}`);

  const host = ts.createCompilerHost(parsed.options);
  const read = host.getSourceFile.bind(host);
  host.getSourceFile = (path, kind, ...rest) => {
    if (!path.startsWith(join(programDir, "node_modules/"))) return read(path, kind, ...rest);
    const key = `${path} ${parsed.options.moduleResolution ?? ""}`;
    if (!packageFiles.has(key)) packageFiles.set(key, read(path, kind, ...rest));
    return packageFiles.get(key);
  };

  const program = ts.createProgram({ rootNames: parsed.fileNames, options: parsed.options, host });
  return ts.formatDiagnostics([...parsed.errors, ...ts.getPreEmitDiagnostics(program)], host);
}

describe("the TypeScript example, in a separate repository with the outputs package", function () {
  this.timeout(300_000);
  let directory: string;
  let repository: string;

  before(() => {
    directory = createExampleRepository();
    repository = join(directory, "stack-typescript");
    writeFileSync(join(repository, "tsconfig.json"), renderTsconfig("node10", "commonjs"));
  });

  function renderTsconfig(moduleResolution: string, module: string): string {
    const types = { types: ["node"], typeRoots: [join(directory, "node_modules/@types")] };
    const options = { target: "es2022", strict: true, esModuleInterop: true, skipLibCheck: true, noEmit: true };
    return JSON.stringify({
      compilerOptions: { ...options, ...types, module, moduleResolution, ignoreDeprecations: "6.0" },
      include: ["index.ts"],
    });
  }

  /** Applies a temporary edit and returns the compiler's diagnostics. */
  function compile(change: [RegExp, string] = [/^/, ""], file = join(repository, "index.ts")): string {
    const before = readFileSync(file, "utf8");
    writeFileSync(file, before.replace(...change));
    try {
      return typeCheck(join(repository, "tsconfig.json"));
    } finally {
      writeFileSync(file, before);
    }
  }

  const run = (outputs?: Readonly<Record<string, unknown>>) => runExample(directory, outputs);

  const getManifest = ({ resources }: ProgramRun, kind: string) =>
    resources.find(({ type }) => type.endsWith(`:${kind}`))?.inputs as unknown as Manifest;

  it("compiles with both node10 and node16 module resolution", () => {
    equal(compile(), "");
    writeFileSync(join(repository, "tsconfig.json"), renderTsconfig("node16", "node16"));
    equal(compile(), "");
    writeFileSync(join(repository, "tsconfig.json"), renderTsconfig("node10", "commonjs"));
  });

  it("installs only the outputs reader, with @pulumi/pulumi as its only peer dependency", () => {
    const root = join(directory, "node_modules/consul-alicloud-outputs");
    const files = readdirSync(root, { recursive: true, encoding: "utf8" }).filter((path) => /\.\w+$/.test(path));
    deepEqual(files.sort(), [
      "README.md",
      "dist/components/kubernetes/apps/app-access.d.ts",
      "dist/components/kubernetes/apps/app-access.js",
      "dist/components/pulumi/failure.d.ts",
      "dist/components/pulumi/failure.js",
      "dist/components/pulumi/operation.d.ts",
      "dist/components/pulumi/operation.js",
      "dist/components/pulumi/resolve-output.d.ts",
      "dist/components/pulumi/resolve-output.js",
      "dist/components/pulumi/run.d.ts",
      "dist/components/pulumi/run.js",
      "dist/components/pulumi/sdk.d.ts",
      "dist/components/pulumi/sdk.js",
      "dist/lib/util/process-list.d.ts",
      "dist/lib/util/process-list.js",
      "dist/stacks/outputs.d.ts",
      "dist/stacks/outputs.js",
      "package.json",
    ]);

    const { dependencies, peerDependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Record<
      string,
      object | undefined
    >;
    equal(dependencies, undefined);
    deepEqual(Object.keys(peerDependencies ?? {}), ["@pulumi/pulumi"]);
  });

  it("fails to compile if an output is misspelled or was renamed in the package", () => {
    match(
      compile([/consul\.datacenter/, "consul.dataCenter"]),
      /Property 'dataCenter' does not exist on type 'ConsulOutputs'/,
    );

    const types = join(directory, "node_modules/consul-alicloud-outputs/dist/stacks/outputs.d.ts");
    match(
      compile([/consulImage:/, "imageOfConsul:"], types),
      /Property 'consulImage' does not exist on type 'ConsulOutputs'/,
    );
  });

  it("deploys pods with probes and their own token, which it references but never reads", async () => {
    const pod = getManifest(await run(), "Deployment").spec.template;
    const [container] = pod.spec.containers;
    ok(container);

    const env = Object.fromEntries(container.env.map(({ name, value, valueFrom }) => [name, value ?? valueFrom]));
    deepEqual(env.CONSUL_HTTP_TOKEN, { secretKeyRef: { name: "orders-consul-token", key: "token" } });
    equal(env.SERVICE_NAME, "orders");
    equal(pod.metadata.annotations["consul-token"], "f1c70e5a-0000-4000-8000-0000000acce5");
    for (const name of ["livenessProbe", "readinessProbe"] as const) ok(container[name], name);
    ok(pod.spec.terminationGracePeriodSeconds > 6 + 5, "the grace period must exceed the drain time");
  });

  it("lists the readiness gate and sleeps before it stops only if the Consul stack has a controller", async () => {
    const getFields = async (outputs: Readonly<Record<string, unknown>>) =>
      pickControllerFields(getManifest(await run(outputs), "Deployment").spec.template.spec);

    deepEqual(await getFields(outputsWithController), controllerFields);
    deepEqual(await getFields(exampleOutputs), {
      pod: { readinessGates: [], terminationGracePeriodSeconds: 30 },
      container: { lifecycle: {} },
    });
  });

  it("passes every kind of variable to its container", async () => {
    const [container] = getManifest(await run(outputsWithController), "Deployment").spec.template.spec.containers;

    deepEqual(container?.env.slice(0, springAccess.environment.length), springAccess.environment);
  });

  it("writes its configuration to the KV store before the pods start, using a Job with its own token", async () => {
    const result = await run();

    const job = getManifest(result, "Job").spec.template.spec.containers[0];
    deepEqual(job?.command, ["consul", "kv", "put", "config/orders/data", "@/settings/data"]);
    equal(job.image, `hashicorp/consul:${recommendedVersion}`);

    const secret = job.env.find(({ name }) => name === "CONSUL_HTTP_TOKEN")?.valueFrom as {
      secretKeyRef: { name: string };
    };
    equal(secret.secretKeyRef.name, "orders-config-consul-token");

    const deployment = result.resources.find(({ type }) => type.endsWith(":Deployment"));
    ok(deployment?.options.dependsOn.some((urn) => urn.endsWith("::orders-configure")));
    match(
      result.resources.flatMap(({ inputs }) => (inputs.data as { data?: string } | undefined)?.data ?? [])[0] ?? "",
      /^greeting: /m,
    );
  });

  it("passes the Consul stack's policy pack", async () => {
    deepEqual(findViolations((await run()).resources.map(toPolicyResource), { environment: "prod" }), []);
  });

  it("exports plain outputs that contain no secret", async () => {
    const { outputs } = await run();
    deepEqual(outputs, {
      address: { value: "orders.service.consul", secret: false },
      datacenter: { value: "aly-consul", secret: false },
    });
  });

  const incompatibleStacks: [problem: string, outputs: Readonly<Record<string, unknown>>, message: RegExp][] = [
    [
      "was never deployed",
      {},
      /stack organization\/consul\/prod has no output "outputsVersion"\. Check that .* has been deployed with `pulumi up`/,
    ],
    [
      "is from an older release that lacks an output",
      { ...exampleOutputs, apps: undefined },
      /has no output "apps"\. Run `pulumi up` on that stack with this release/,
    ],
    [
      "has an output that a targeted update has left unknown",
      { ...exampleOutputs, consulVersion: unknownValue },
      /has outputs without a value, because its last update was incomplete\. Run `pulumi up` on that stack/,
    ],
    [
      "has a different outputs version",
      { ...exampleOutputs, outputsVersion: 2 },
      /exports outputs version 2, but this program reads version 1/,
    ],
    [
      "is from an older release that exports no application environments",
      { ...exampleOutputs, apps: { orders: {}, "orders-config": {} } },
      /the Consul stack exports no environment for application "orders(-config)?"\. Run `pulumi up` on that stack with this release/,
    ],
    [
      "does not define the application",
      { ...exampleOutputs, apps: { payments: {} } },
      /the Consul stack has no token for application "orders(-config)?" \(available: payments\)\. Add it to consul:apps in that stack/,
    ],
  ];
  for (const [problem, outputs, message] of incompatibleStacks) {
    it(`explains the fix if the Consul stack ${problem}`, async () => {
      await rejects(run(outputs), message);
    });
  }

  it("reports a misspelled output at run time, for programs that are not type-checked", async () => {
    const file = join(repository, "index.ts");
    const before = readFileSync(file, "utf8");
    writeFileSync(file, before.replace("consul.datacenter", "consul.dataCenter"));
    try {
      await rejects(run(), /a Consul stack has no output "dataCenter"\. Available outputs: outputsVersion, /);
    } finally {
      writeFileSync(file, before);
    }
  });
});

interface Container {
  image: string;
  command: string[];
  env: { name: string; value?: string; valueFrom?: unknown }[];
  livenessProbe?: unknown;
  readinessProbe?: unknown;
}

interface Manifest {
  spec: {
    template: {
      metadata: { annotations: Record<string, string> };
      spec: { containers: Container[]; terminationGracePeriodSeconds: number };
    };
  };
}
