/**
 * The credentials that all nodes share, in the order of `rotate all`, in which an old one reveals the least about a new
 * one. A server's key lets its holder join Raft, which has the management token. That token can read all other tokens,
 * and the gossip keys.
 */
export const clusterCredentials = ["ca", "management-token", "agent-token", "gossip"] as const;

export type ClusterCredential = (typeof clusterCredentials)[number];

export type Credential = ClusterCredential | "app-token" | "app-tokens";
