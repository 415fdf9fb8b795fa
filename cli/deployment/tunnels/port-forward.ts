import { ports } from "../../../lib/consul/config/node-config";
import { forwardPort, KubectlOptions, PortForward } from "../../../lib/kubernetes/kubectl";
import { connectTcp, Tunnel } from "./tunnel";

/** Reaches a server pod through `kubectl port-forward`, which is started on demand and again after it exits. */
export function createPortForwardTunnel(pod: string, cluster: KubectlOptions): Tunnel {
  let current: PortForward | undefined;

  const start = (): PortForward => {
    const forward = forwardPort(cluster, pod, ports.http, () => {
      if (current === forward) current = undefined;
    });
    return forward;
  };
  const close = (): void => {
    current?.stop();
    current = undefined;
  };

  return {
    description: `${pod}, through kubectl`,
    close,
    connect: async () => {
      current ??= start();
      try {
        return await connectTcp("127.0.0.1", await current.localPort);
      } catch (error) {
        close();
        throw error;
      }
    },
  };
}
