/** etcd, the API server, the controllers and the scheduler, inside the sandbox of the test machines' network. */
import { ChildProcess, spawn } from "child_process";
import { randomBytes } from "crypto";
import { once } from "events";
import { closeSync, openSync } from "fs";
import { writeFile } from "fs/promises";
import { findTool } from "../../../hack/tools/find";
import { createClusterCertificate } from "../fixtures/cluster-certificate";
import { goEnv } from "../runner/go-runtime";
import { findChild, SandboxContext } from "../system/machine";

export const clusterDnsAddress = "172.21.0.10";
const serviceCidr = "172.21.0.0/16";
const apiServiceAddress = "172.21.0.1";

export interface ControlPlane {
  /** Renders the administrator's kubeconfig for another URL. */
  readonly renderKubeconfig: (server: string) => string;
  /** @returns a function that starts it again, and waits until it is ready */
  readonly killApiServer: () => Promise<() => Promise<void>>;
}

/**
 * Starts the control plane, and writes an administrator's kubeconfig to `directory`. Its processes end with the sandbox.
 * @param directory a path in the sandbox, for keys, data and logs
 * @param port of the API server. Each control plane of a sandbox needs its own.
 */
export async function startControlPlane(
  sandbox: SandboxContext,
  directory: string,
  address: string,
  port: number,
): Promise<ControlPlane> {
  const [etcdUrl, etcdPeerUrl] = [10_000, 20_000].map((offset) => `http://127.0.0.1:${port + offset}`);
  const onHost = `${sandbox.root}${directory}`;
  const [key, certificate, kubeconfig] = [`${directory}/key`, `${directory}/certificate`, `${directory}/kubeconfig`];
  const caFile = `${directory}/ca`;

  const serving = await createClusterCertificate([address, apiServiceAddress, "127.0.0.1"]);
  await writeFile(`${sandbox.root}${key}`, serving.key, { mode: 0o600 });
  await writeFile(`${sandbox.root}${certificate}`, serving.cert);
  await writeFile(`${sandbox.root}${caFile}`, serving.ca);

  const ca = btoa(serving.ca);
  const token = randomBytes(16).toString("hex");
  await writeFile(`${onHost}/tokens`, `${token},admin,1,system:masters\n`);
  await writeFile(`${sandbox.root}${kubeconfig}`, renderKubeconfig(`https://${address}:${port}`, ca, token));

  const start = async (tool: Parameters<typeof findTool>[0], args: readonly string[]): Promise<ChildProcess> => {
    const argv = [...sandbox.nsenterArgs, "--", await findTool(tool), ...args];
    const log = openSync(`${onHost}/${tool}.log`, "a");
    const env = { PATH: process.env.PATH, ...goEnv, ETCD_UNSUPPORTED_ARCH: process.arch };
    const child = spawn("nsenter", argv, { env, stdio: ["ignore", log, log], detached: true });
    child.unref();
    closeSync(log);
    return child;
  };

  const apiServerArgs = [
    `--etcd-servers=${etcdUrl}`,
    `--secure-port=${port}`,
    `--advertise-address=${address}`,
    `--tls-cert-file=${certificate}`,
    `--tls-private-key-file=${key}`,
    `--token-auth-file=${directory}/tokens`,
    "--authorization-mode=RBAC",
    `--service-account-key-file=${certificate}`,
    `--service-account-signing-key-file=${key}`,
    "--service-account-issuer=https://kubernetes.default.svc",
    `--service-cluster-ip-range=${serviceCidr}`,
    "--kubelet-preferred-address-types=InternalIP",
    // etcd 3.4 is too old for WatchList.
    "--feature-gates=WatchList=false,MutatingAdmissionPolicy=true",
    "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
  ];
  const startApiServer = async (): Promise<ChildProcess> => {
    const child = await start("kube-apiserver", apiServerArgs);
    await sandbox.runInSandbox(
      'for _ in $(seq 600); do curl -sf --noproxy "*" --cacert "$1" "$2" && exit; sleep 0.3; done; tail "$3" >&2; exit 1',
      caFile,
      `https://${address}:${port}/readyz`,
      `${directory}/kube-apiserver.log`,
    );
    return child;
  };

  await start("etcd", [
    `--data-dir=${directory}/etcd`,
    `--listen-client-urls=${etcdUrl}`,
    `--advertise-client-urls=${etcdUrl}`,
    `--listen-peer-urls=${etcdPeerUrl}`,
  ]);
  // The controller manager exits if the API server is not up within ten seconds.
  let apiServer = await startApiServer();

  const clientArgs = [`--kubeconfig=${kubeconfig}`, "--leader-elect=false", "--secure-port=0"];
  await start("kube-scheduler", clientArgs);
  await start("kube-controller-manager", [
    ...clientArgs,
    `--root-ca-file=${caFile}`,
    `--service-account-private-key-file=${key}`,
  ]);

  return {
    renderKubeconfig: (server) => renderKubeconfig(server, ca, token),
    async killApiServer() {
      // nsenter forks to enter the sandbox's PID namespace.
      const pid = apiServer.pid && findChild(apiServer.pid);
      if (pid === undefined) throw new Error("the API server is not running");

      apiServer.ref();
      process.kill(pid, "SIGKILL");
      await once(apiServer, "exit");
      return async () => void (apiServer = await startApiServer());
    },
  };
}

function renderKubeconfig(server: string, ca: string, token: string): string {
  return JSON.stringify({
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "e2e", cluster: { server, "certificate-authority-data": ca } }],
    users: [{ name: "e2e", user: { token } }],
    contexts: [{ name: "e2e", context: { cluster: "e2e", user: "e2e" } }],
    "current-context": "e2e",
  });
}
