// A node need not be in the vSwitches of a node pool: Karpenter chooses its own, and any instance can be attached.

import { listAgentAddresses } from "../../../lib/kubernetes/node";
import { cidrContains } from "../../../lib/util/ip";
import { formatAgentList } from "../../health/cluster/agents";
import { fail, Finding, ok } from "../../report/finding";
import { readAllowedNodeCidrs } from "./allowed-node-cidrs";
import { requireSettings } from "./context";
import { attempt } from "./findings";
import { KubernetesContext, orUnknown } from "./kubernetes-context";

export const nodeAddressesCheckId = "node-addresses";

export async function checkNodeAddresses(context: KubernetesContext): Promise<Finding[]> {
  const { api, settings, unusable } = context;
  const { agents, serversStack } = settings;
  if (agents?.platform !== "kubernetes") return [];

  return attempt(async () => {
    const allowedCidrs = await readAllowedNodeCidrs(context);
    if (allowedCidrs === undefined) return [];
    if (unusable) requireSettings({ unusable }, "agents.tolerations");

    return orUnknown("the nodes' addresses", async () => [
      compareAddresses(await listAgentAddresses(api, agents.tolerations), allowedCidrs, serversStack),
    ]);
  });
}

function compareAddresses(
  addresses: readonly string[],
  allowedCidrs: readonly string[],
  serversStack?: string,
): Finding {
  const blocked = addresses.filter((address) => !allowedCidrs.some((cidr) => cidrContains(cidr, address)));
  if (blocked.length === 0) return ok(`the servers admit ${addresses.length} of ${addresses.length} nodes`);

  const place = serversStack === undefined ? "" : ` in ${serversStack}, and update that stack first`;
  return fail(
    `${blocked.length} of ${addresses.length} nodes cannot reach the servers: ${formatAgentList(blocked)}`,
    `Add the CIDR blocks of their vSwitches to consul:servers.allowedCidrs.nodes${place}. Their security group must ` +
      "also admit TCP and UDP 8301 from the servers and the other nodes",
  );
}
