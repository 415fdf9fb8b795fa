// A node need not be in the vSwitches of a node pool: Karpenter chooses its own, and any instance can be attached.

import { listAgentAddresses } from "../../../lib/kubernetes/node";
import { cidrContains } from "../../../lib/util/ip";
import { formatAgentList } from "../../health/agents";
import { fail, Finding, ok } from "../../report/finding";
import { requireSettings } from "./context";
import { attempt } from "./findings";
import { KubernetesContext, orWarning } from "./kubernetes-context";

export async function checkNodeAddresses({ api, settings, unusable }: KubernetesContext): Promise<Finding[]> {
  const { servers, agents } = settings;
  if (servers?.platform !== "ecs" || agents?.platform !== "kubernetes") return [];

  return attempt(() => {
    if (unusable) requireSettings({ unusable }, "servers.allowedCidrs.nodes", "agents.tolerations");

    return orWarning("the nodes' addresses", async () => [
      compareAddresses(await listAgentAddresses(api, agents.tolerations), servers.allowedCidrs.nodes),
    ]);
  });
}

function compareAddresses(addresses: readonly string[], allowedCidrs: readonly string[]): Finding {
  const blocked = addresses.filter((address) => !allowedCidrs.some((cidr) => cidrContains(cidr, address)));
  if (blocked.length === 0) return ok(`the servers admit ${addresses.length} of ${addresses.length} nodes`);

  return fail(
    `${blocked.length} of ${addresses.length} nodes cannot reach the servers: ${formatAgentList(blocked)}`,
    "Add the CIDR blocks of their vSwitches to consul:servers.allowedCidrs.nodes. Their security group must also " +
      "admit TCP and UDP 8301 from the servers and the other nodes",
  );
}
