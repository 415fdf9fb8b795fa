// The servers' StatefulSet in an API server, and the Consul in its pods. A deleted pod is recreated at once.

import { once } from "events";
import { createServer } from "http";
import type { AddressInfo } from "net";
import { text } from "stream/consumers";
import { createHealthySamples, isQuorumProbe, summarizeCommand } from "../../../cli/offline/fake-cloud";
import { Command, podCertificateDates } from "../../../lib/consul/commands";
import { ApiError, KubernetesApi } from "../../../lib/kubernetes/api";
import { Container, getConsulStatus, Pod } from "../../../lib/kubernetes/pod";
import { listServerPods } from "../../../lib/pod/pod";
import type { CommandResult, Host, Transport } from "../../../lib/transport/transport";
import type { StatefulSetRef } from "../../../lib/update/server-pods/stateful-set";
import { formatCertificateDates } from "../fixtures/quorum-samples";

/**
 * `unready` runs for an hour without joining. `cut off` has a status from before a crash, and is a healthy voter. So is
 * `bad sidecar`, in which another container crashes. `broken pull` has lost its connection to the registry.
 * `evicted` is terminating, and its Consul still runs.
 */
export type FakePodState =
  | "ready"
  | "unready"
  | "crashing"
  | "no image"
  | "unschedulable"
  | "cut off"
  | "bad sidecar"
  | "broken pull"
  | "evicted";

interface FakePod {
  state: FakePodState;
  revision: string;
  image: string;
  uid: number;
  /** Defaults to the StatefulSet's creation. */
  createdAt?: string;
  ephemeralContainers?: readonly Container[];
}

interface Template extends Pick<FakePod, "revision" | "image"> {
  readonly annotations?: Readonly<Record<string, string>>;
}

export interface FakeApiServer {
  readonly kubeconfig: string;
  close(): void;
}

const longAgo = new Date(0).toISOString();
const crash = { exitCode: 1, reason: "Error", message: "==> Starting Consul agent...\n==> Failed to set up logging\n" };
const crashing = {
  restartCount: 3,
  state: { waiting: { reason: "CrashLoopBackOff" } },
  lastState: { terminated: crash },
};
const crashStatus = { phase: "Running", containerStatuses: [{ name: "consul", ...crashing }] };
const running = {
  phase: "Running",
  containerStatuses: [{ name: "consul", state: { running: { startedAt: longAgo } } }],
};

const failPull = (message: string): Pod["status"] => ({
  phase: "Pending",
  containerStatuses: [
    { name: "consul", image: "wrong/consul", state: { waiting: { reason: "ErrImagePull", message } } },
  ],
});

const statuses: Readonly<Record<FakePodState, Pod["status"]>> = {
  ready: { ...running, conditions: [{ type: "Ready", status: "True" }] },
  unready: running,
  crashing: crashStatus,
  "cut off": crashStatus,
  "bad sidecar": {
    phase: "Running",
    containerStatuses: [{ name: "agent", ...crashing }, ...running.containerStatuses],
  },
  "no image": failPull("not found"),
  "broken pull": failPull("unexpected EOF"),
  evicted: { ...running, conditions: [{ type: "Ready", status: "True" }] },
  unschedulable: {
    phase: "Pending",
    conditions: [{ type: "PodScheduled", status: "False", message: "0/3 nodes are available" }],
  },
};

export function listPodNames(count: number): string[] {
  return listServerPods(count, "").map(({ name }) => name);
}

export class FakeServerPods {
  readonly pods: Map<string, FakePod>;
  /** The StatefulSet's template. */
  template: Template = { revision: "a", image: "hashicorp/consul:1.22.3" };
  /** The default cannot transfer leadership. */
  reportedVersion = "1.14.11";
  /** The state of a pod that replaces a deleted one. */
  recreate: (name: string) => FakePodState = () => "ready";
  leader = "consul-server-1";
  /** Why every command fails, by pod. */
  problems: Readonly<Record<string, string>> = {};
  /** What a script prints, by the start of its path. */
  outputs: Record<string, string> = { "remote/server-pod/server-reload.sh": "current\n" };
  /** Seconds by which the nodes' clocks are behind. */
  clockLag = 0;
  /** Seconds until the servers' certificates expire. */
  certificateTtl = 9_000_000;
  allowsEphemeralContainers = true;
  /** Called before the API server handles a request. */
  onRequest: (method: string, path: string) => void = () => undefined;

  /** The pods that had an ephemeral container when they were deleted. */
  readonly lingered: string[] = [];
  /** Every command except quorum probes and queries for certificate dates. */
  readonly commands: Command[] = [];
  /** Summaries of those commands, without patterns and digests, and of the writes to the API server. */
  readonly log: string[] = [];

  /** Of the StatefulSet. */
  readonly annotations: Record<string, string> = {};

  constructor(readonly count = 3) {
    this.pods = new Map(listPodNames(count).map((name) => [name, { state: "ready", ...this.template, uid: 0 }]));
  }

  /** The ordinals of the deleted pods, in order. */
  get deleted(): number[] {
    return this.log.filter((line) => line.startsWith("delete ")).map((line) => Number(line.at(-1)));
  }

  set(ordinal: number, pod: Partial<FakePod>): void {
    Object.assign(this.pods.get(`consul-server-${ordinal}`) ?? {}, pod);
  }

  get ref(): StatefulSetRef {
    const api: KubernetesApi = (method, path, body) =>
      Promise.resolve().then(() => ({ body: JSON.stringify(this.handle(method, path, body)), time: Date.now() }));
    return { api, namespace: "consul" };
  }

  /** Serves the same API over HTTP, for code that connects by itself. */
  async listen(): Promise<FakeApiServer> {
    const httpServer = createServer((request, response) => {
      void text(request).then((body) => {
        const payload = body === "" ? undefined : (JSON.parse(body) as object);
        response.end(JSON.stringify(this.handle(request.method ?? "", request.url ?? "", payload)));
      });
    });
    await once(httpServer.listen(0, "127.0.0.1"), "listening");

    const server = `http://127.0.0.1:${(httpServer.address() as AddressInfo).port}`;
    const kubeconfig = JSON.stringify({
      "current-context": "test",
      clusters: [{ name: "test", cluster: { server, "insecure-skip-tls-verify": true } }],
      contexts: [{ name: "test", context: { cluster: "test" } }],
    });
    return { kubeconfig, close: () => httpServer.close().closeAllConnections() };
  }

  /** @param count the desired number of servers */
  createTransport(count = this.count): Transport {
    return {
      names: listPodNames(count),
      list: () => Promise.resolve([...this.pods].map(([name, pod]) => describeHost(name, pod))),
      run: (pods, command) => Promise.resolve(new Map(pods.map((pod) => [pod.id, this.respond(pod, command)]))),
    };
  }

  private handle(method: string, path: string, body?: object): object {
    this.onRequest(method, path);
    const [, kind, name = ""] = /(statefulsets|secrets|pods)\/?([\w-]*)/.exec(path) ?? [];
    const pod = this.pods.get(name);

    if (pod !== undefined && path.endsWith("/ephemeralcontainers")) {
      if (!this.allowsEphemeralContainers) throw new ApiError(403, 'cannot patch resource "pods/ephemeralcontainers"');
      pod.ephemeralContainers = (body as Pod).spec.ephemeralContainers ?? [];
    }
    if (pod !== undefined && method === "GET") return buildPod(name, pod);

    if (method === "DELETE") {
      if (pod?.ephemeralContainers) this.lingered.push(name);
      const uid = (pod?.uid ?? 0) + 1;
      this.pods.set(name, { state: this.recreate(name), ...this.template, uid, createdAt: new Date().toISOString() });
      this.log.push(`delete ${name}`);
    }
    if (method === "PATCH" && kind === "secrets") this.log.push(`patch ${name}`);
    if (method === "PATCH" && kind === "statefulsets") {
      Object.assign(this.annotations, (body as Pod).metadata.annotations);
    }

    if (kind === "secrets") return { data: { revision: btoa("current\n") } };
    if (kind === "pods") return { items: [...this.pods].map(([podName, pod]) => buildPod(podName, pod)) };
    return {
      metadata: { generation: 1, creationTimestamp: longAgo, annotations: this.annotations },
      spec: {
        replicas: this.count,
        template: { metadata: { annotations: this.template.annotations }, spec: buildSpec(this.template) },
      },
      status: { observedGeneration: 1, updateRevision: this.template.revision },
    };
  }

  private respond({ name }: Host, command: Command): CommandResult {
    const problem = this.problems[name];
    if (problem !== undefined) return { problem };

    if (command === podCertificateDates) {
      const now = Math.floor(Date.now() / 1000) - this.clockLag;
      return { output: formatCertificateDates(now - 86_400, now + this.certificateTtl, now) };
    }
    if (isQuorumProbe(command)) return { output: this.formatSamples(name) };
    if (command[0]?.script === "remote/consul/acl-drift.sh") return { output: this.outputs[command[0].script] ?? "" };

    const summary = summarizeCommand(command);
    this.commands.push(command);
    this.log.push(summary.replace(/ \S*[^\w/.;\s-]\S*| \w{30,}/g, ""));
    return { output: Object.entries(this.outputs).find(([script]) => summary.startsWith(script))?.[1] ?? "" };
  }

  private formatSamples(server: string): string {
    const names = [...this.pods.keys()];
    const isHealthy = (name: string) =>
      ["ready", "cut off", "bad sidecar", "evicted"].includes(this.pods.get(name)?.state ?? "");
    const hasLeader = isHealthy(server) && names.filter(isHealthy).length * 2 > names.length;

    const samples = createHealthySamples({ names, version: this.reportedVersion, leader: this.leader }, server).map(
      (sample) => {
        const Servers = sample.health?.Servers.map((peer) => ({ ...peer, Healthy: isHealthy(peer.Name) }));
        return hasLeader ? { ...sample, health: { Servers } } : { ...sample, leader: "", health: null, raft: null };
      },
    );
    return samples.map((sample) => `${JSON.stringify(sample)}\n`).join("");
  }
}

function describeHost(name: string, pod: FakePod): Host {
  return { id: name, name, status: getConsulStatus(buildPod(name, pod)) };
}

function buildSpec({ revision, image }: Pick<FakePod, "revision" | "image">): Pod["spec"] {
  return {
    containers: [{ name: "consul", image }],
    volumes: [{ name: "secrets", secret: { secretName: `secret-${revision}` } }],
  };
}

function buildPod(name: string, pod: FakePod): Pod {
  const creationTimestamp = pod.createdAt ?? longAgo;
  const deletion = pod.state === "evicted" ? { deletionTimestamp: longAgo } : {};
  const labels = { "controller-revision-hash": pod.revision };
  const ephemeralContainerStatuses = (pod.ephemeralContainers ?? []).map(({ name }) => ({
    name,
    state: { running: {} },
  }));
  return {
    metadata: {
      name,
      namespace: "consul",
      uid: `${name}/${pod.uid}`,
      resourceVersion: "",
      creationTimestamp,
      labels,
      ...deletion,
    },
    spec: { ...buildSpec(pod), nodeName: pod.state === "unschedulable" ? undefined : "node" },
    status: { ...statuses[pod.state], ephemeralContainerStatuses },
  };
}
