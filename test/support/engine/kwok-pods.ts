// Fake servers for pods that kwok simulates on a real API server. They load their Secret as soon as it changes.

import { execFileSync } from "child_process";
import { reloadServer } from "../../../lib/pod/server-files";
import type { Transport } from "../../../lib/transport/transport";
import { createFakeTransports as createPlainTransports } from "./region";

function readRevision(): string {
  const secrets = ["secrets", "--namespace=consul", "--selector=app.kubernetes.io/component=server"];
  const newest = ["--sort-by=.metadata.creationTimestamp", "--output=jsonpath={.items[-1].data.revision}"];
  const encoded = execFileSync("kubectl", ["get", ...secrets, ...newest], { encoding: "utf8" });
  return Buffer.from(encoded, "base64").toString();
}

export function createFakeTransports(): readonly unknown[] {
  const [cloud, createPods] = createPlainTransports();

  function createPodTransport(count: number): Transport {
    const pods = createPods(count);
    return {
      ...pods,
      run: (hosts, command) => {
        if (command[0]?.script !== reloadServer[0]?.script) return pods.run(hosts, command);
        return Promise.resolve(new Map(hosts.map(({ id }) => [id, { output: readRevision() }])));
      },
    };
  }
  return [cloud, createPodTransport];
}
