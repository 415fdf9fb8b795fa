import * as pulumi from "@pulumi/pulumi";
import type { Peer } from "../lib/peering/model";

/** Shows changes of consul:peers in a preview. `npm start` syncs a local cluster from the inputs of this resource. */
export class Peers extends pulumi.ComponentResource {
  static readonly type = "consul:index:Peers";

  constructor(name: string, peers: readonly Peer[], opts: pulumi.ComponentResourceOptions) {
    super(Peers.type, name, { peers }, opts);
    this.registerOutputs();
  }
}
