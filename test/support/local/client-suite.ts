import { readFileSync } from "fs";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { logToStderr } from "../../../cli/tools/progress";
import { EnvVar } from "../../../components/kubernetes/apps/app-access";
import { buildExample, Example } from "../../../hack/tools/examples";
import { expandEnvFrom, resolvePodEnv } from "./app-pod";
import { launchPod } from "./conformance/example";
import { describeConformance } from "./conformance/suite";

/** An application in examples/ that uses a client library. Each has every capability, whatever its language. */
export interface ClientApp {
  /** Its directory in examples/. */
  readonly example: Example;
  /** The first three octets of its loopback addresses. */
  readonly prefix: string;
  /** Returns the command that starts it. @param artifact the path of the build output */
  command(artifact: string): readonly string[];
  /** Its Kubernetes manifest, relative to examples/. */
  readonly manifest: string;
  /** The KV key that holds its configuration. */
  readonly key: string;
  /** Its exit code after SIGTERM. */
  readonly exitCode: number;
}

/** Reads the container spec from an application's Deployment. */
function readContainer(file: string) {
  type Probe = { httpGet: { path: string } };
  type Container = { envFrom: unknown; env: EnvVar[]; livenessProbe: Probe; readinessProbe: Probe };
  type Deployment = { spec: { template: { spec: { containers: [Container] } } } };
  const text = readFileSync(join(programDir, "examples", file), "utf8");
  return (parse(text) as Deployment).spec.template.spec.containers[0];
}

/** Runs the conformance suite against an application, with the environment and the probes of its manifest. */
export function describeClientApp(app: ClientApp): void {
  const { livenessProbe, readinessProbe, ...container } = readContainer(app.manifest);
  // A process has no preStop sleep, so it drains as on a VM.
  const env = [...expandEnvFrom(container), { name: "DRAIN_SECONDS", value: "6" }];

  describeConformance({
    title: app.example,
    prefix: app.prefix,
    capabilities: ["heartbeat", "server", "lookup", "hooks"],
    key: app.key,
    probes: { liveness: livenessProbe.httpGet.path, readiness: readinessProbe.httpGet.path },
    exitCode: app.exitCode,
    async prepare() {
      const command = app.command(await buildExample(app.example, logToStderr));
      return (placement) => launchPod(command, placement.pod, resolvePodEnv(placement, env));
    },
  });
}
