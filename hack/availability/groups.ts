/** The events of each table in the manual, by its heading. */
const groups: Readonly<Record<string, readonly string[]>> = {
  "Servers fail": [
    "The leader loses power",
    "A zone loses power",
    "A follower's disk fills, and an instance is replaced",
    "All servers lose power for 90 s, and an agent restarts",
  ],
  "A node, its agent or its cache fails": [
    "A node loses power, and returns",
    "A node loses power, and the other replica is overloaded",
    "The agent on CoreDNS's node hangs",
    "That agent cannot reach any server",
    "An agent loses its registrations",
    "An agent loses its registrations, and the pods have the hooks",
    "A node's CPU is saturated, and its 60 pods call ten services each",
    "A node's cache crashes",
    "A node's cache hangs",
  ],
  "An application fails": [
    "Every request thread of a service hangs",
    "A container crashes, and restarts",
    "A container crashes a second time",
    "The real Spring jar crashes",
    "A pod is killed, and does not deregister",
    "A pod is killed, and another service gets its address",
    "A running pod is deleted by force",
    "Every replica is overloaded",
    "16,000 unknown names are resolved",
  ],
  "The controller or the API server fails": [
    "The controller is killed while a hung, then a crashed instance is hidden",
    "The API server is down for 60 s",
    "A container crashes while the API server is down",
    "A container crashes just as the API server goes down",
    "A container crashes, with neither the controller nor the hooks",
    "The API server is down, every agent restarts, and a rollout follows",
  ],
  "A rollout fails": [
    "Agent rollout of a bad image, then a rollback",
    "The Helm chart's new image does not register",
    "A rollout has a wrong token",
  ],
  "You deploy an application or change nodes": [
    "Application rollout",
    "Application rollout to the hooks, and back",
    "Rolling update of the real Spring jar",
    "Rolling update of that jar in a Helm chart, with the label",
    "Rollout of one replica without the gate or a probe",
    "The only pod is deleted",
    "Node drain",
    "New nodes start pending pods",
  ],
  "You operate Consul": [
    "Agent rollout",
    "Agent rollout while a node is NotReady",
    "Change of the agents' log level",
    "Cache rollout",
    "A snapshot is saved and restored",
    "Rotation of the gossip key",
    "A scale-in during a rotation of the gossip key",
    "Rotation of the CA",
    "Rotation of the agent token",
    "Rotation of the application token",
    "Rotation of the Helm chart's token",
    "No fault: the cache's latency",
  ],
};

/** For an event that is not listed above, so that its measurement is not lost. */
export const fallbackHeading = "Other events";

export const headings: readonly string[] = [...Object.keys(groups), fallbackHeading];

export function findHeading(event: string): string {
  return headings.find((heading) => groups[heading]?.includes(event)) ?? fallbackHeading;
}
