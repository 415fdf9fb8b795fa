import * as pulumi from "@pulumi/pulumi";
import { AclObject } from "../../lib/consul/acl/objects";
import { ManagementTokens } from "../../lib/consul/acl/management-token";
import { withFrequentRaftSnapshots } from "../../lib/consul/config/raft-snapshots";
import { ConsulNode } from "../../lib/consul/node";

/** A Consul node that `npm start` runs as a local process, from the inputs of this resource. It has no children. */
export class LocalNode extends pulumi.ComponentResource {
  static readonly type = "consul:index:LocalNode";

  /**
   * @param acl the ACL policies and tokens to apply through this node. Servers only.
   * @param rotatedTokens secret. Servers only.
   */
  constructor(
    name: string,
    node: pulumi.Output<ConsulNode>,
    acl: pulumi.Input<readonly AclObject[]> = [],
    rotatedTokens?: pulumi.Output<ManagementTokens>,
  ) {
    super(LocalNode.type, name, {
      node: pulumi.secret(node.apply((plain) => (plain.role === "server" ? withFrequentRaftSnapshots(plain) : plain))),
      acl: pulumi.secret(acl),
      ...(rotatedTokens && { rotatedTokens }),
    });
  }
}
