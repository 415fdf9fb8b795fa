import { deepEqual, match } from "assert/strict";
import { findPeerProblems, listPeersToConnect, PeerStatus, queryPeers } from "../../../../../cli/health/cluster/peers";
import type { Stack } from "../../../../../cli/deployment/stack";
import type { CommandResult } from "../../../../../lib/transport/transport";

describe("the peers in status", () => {
  const stack = {
    name: "prod",
    settings: { peers: ["a", "b", "c", "d"].map((name) => ({ name })) },
  } as unknown as Stack;

  function query(result: CommandResult): Promise<PeerStatus[]> {
    const transport = { run: () => Promise.resolve(new Map([["i-1", result]])) };
    return queryPeers(stack, transport, [{ id: "i-1", name: "consul-1", status: "Running" }]);
  }

  it("reports a broken peering as a problem, and a missing one as pending work", async () => {
    const output = "peering a ACTIVE 2 1\npeering b FAILING 0 0\npeering c TERMINATED 0 0\npeering other FAILING 0 0\n";
    const peers = await query({ output });

    deepEqual(peers[0], { name: "a", state: "ACTIVE", importedServices: 2, exportedServices: 1 });
    match(
      findPeerProblems(stack, peers, true).join("\n"),
      /^the peering with b is FAILING: .* even if they are dead.*\nthe peering with c was deleted by the peer.*$/,
    );
    match(listPeersToConnect(stack, peers).join("\n"), /^the peer d is not connected: .* connect prod PEER_STACK`$/);
  });

  it("reports a failed query only if the cluster has a leader", async () => {
    const peers = await query({ problem: "timed out" });

    deepEqual([findPeerProblems(stack, peers, true).length, findPeerProblems(stack, peers, false)], [4, []]);
    deepEqual(listPeersToConnect(stack, peers), []);
  });
});
