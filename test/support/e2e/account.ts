import { readFileSync } from "fs";
import { Account, createAccount, createPodRule } from "../alicloud/account";
import { nodeCidr, serverPlacements, SmallCluster, vpcCidr } from "./cluster";
import { podCidr } from "./node";

export const region = "ap-southeast-5";

/** A healthy account whose VPC is the test network, and whose ACK cluster is the test cluster. */
export function createClusterAccount({ kubectl, nodes }: SmallCluster): Account {
  const account = createAccount(region);
  const [nodeVSwitch, ...others] = account.vswitches;
  const [vpc] = account.vpcs;
  const [cluster] = account.clusters;
  if (!nodeVSwitch || !vpc || !cluster) throw new Error("the fake account has no network or no cluster");

  // All nodes share the vSwitch of the first zone.
  vpc.cidrs = [vpcCidr];
  nodeVSwitch.cidr = nodeCidr;
  for (const [index, vswitch] of others.entries()) vswitch.cidr = serverPlacements[index + 1]?.vswitchCidr ?? "";
  account.usedAddresses = nodes.map(({ address }) => address);

  cluster.podCidr = podCidr;
  for (const group of account.securityGroups) group.ingressRules = [createPodRule(podCidr)];
  cluster.kubeconfig = readFileSync(kubectl.kubeconfigFile, "utf8");
  return account;
}
