import { writeFileSync } from "fs";
import { join } from "path";

/**
 * Writes a fake kubectl for a cluster with one agent pod. `exec` runs a local shell that reaches Consul at `address`.
 */
export function fakeAgentKubectl(directory: string, address: string, isReady = true): void {
  const conditions = [{ type: "Ready", status: isReady ? "True" : "False" }];
  const items = [{ metadata: { name: "consul-agent-x7k2p" }, status: { conditions } }];
  const script = `#!/bin/sh
case "$*" in
  *"get pods"*component=agent*) echo '${JSON.stringify({ items })}' ;;
  *"exec -i consul-agent-x7k2p -c consul -- sh") exec env -i PATH="$PATH" CONSUL_HTTP_ADDR='${address}' sh ;;
  *) echo "unexpected: kubectl $*" >&2; exit 1 ;;
esac
`;
  writeFileSync(join(directory, "kubectl"), script, { mode: 0o755 });
}
