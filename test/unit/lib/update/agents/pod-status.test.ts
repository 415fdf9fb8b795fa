import { deepEqual } from "assert/strict";
import { summarizePod } from "../../../../../lib/update/agents/pod-status";
import { Pod } from "../../../../../lib/kubernetes/pod";

function getPhase(status: Pod["status"]): string {
  const metadata = { name: "p", uid: "", resourceVersion: "", labels: {}, creationTimestamp: "2024-01-01T00:00:00Z" };
  return summarizePod({ metadata, spec: { containers: [] }, status }, 0).phase;
}

const waiting = (reason: string) => [{ state: { waiting: { reason } } }];
const unschedulable = (message: string) => [
  { type: "PodScheduled", status: "False", reason: "Unschedulable", message },
];

describe("summarizePod", () => {
  it("tells errors from states that take time", () => {
    const cases: [Pod["status"], string][] = [
      [{ containerStatuses: waiting("ContainerCreating") }, "starting"],
      [{ initContainerStatuses: waiting("ErrImagePull"), containerStatuses: waiting("PodInitializing") }, "error"],
      [{ containerStatuses: [{ state: { terminated: { reason: "OOMKilled", exitCode: 137 } } }] }, "error"],
      [{ containerStatuses: [{ state: { running: {} } }] }, "unready"],
      [{ conditions: unschedulable("1 Insufficient memory") }, "error"],
      [{ conditions: unschedulable("1 node(s) didn't have free ports for the requested pod ports") }, "portsInUse"],
    ];
    deepEqual(
      cases.map(([status]) => getPhase(status)),
      cases.map(([, phase]) => phase),
    );
  });

  it("tells a kubelet that ignores a new pod from one that is pulling its image", () => {
    const creationTimestamp = new Date(0).toISOString();
    const metadata = { name: "p", uid: "", resourceVersion: "", creationTimestamp };
    const isOverdue = (seconds: number, status: Pod["status"]) =>
      summarizePod({ metadata, spec: { nodeName: "n", containers: [] }, status }, seconds * 1000).overdue;

    deepEqual(
      [isOverdue(10, {}), isOverdue(90, {}), isOverdue(90, { startTime: creationTimestamp })],
      [false, true, false],
    );
  });
});
