import { deepEqual, rejects } from "assert/strict";
import { createPodLogReader } from "../../../../../cli/deployment/logs/pod-log";
import type { LogQuery } from "../../../../../lib/kubernetes/kubectl";

describe("reading a pod's log", () => {
  it("returns each line once, although polls overlap or fail", async () => {
    const responses = [
      "2027-06-01T10:30:00.000000001+08:00 a\n",
      "unable to retrieve container logs for containerd://1",
      "2027-06-01T02:30:00.000000001Z a\n2027-06-01T02:30:00.000000002Z b\n2027-06-01T02:30:01.5Z \n",
      "2027-06-01T02:30:01.5Z \n",
    ];
    const calls: LogQuery[] = [];
    const readLog = (query: LogQuery) => {
      calls.push(query);
      return Promise.resolve(responses.shift() ?? "");
    };
    const read = createPodLogReader(readLog, { lines: 1, since: undefined });

    deepEqual(await read(), [{ time: "2027-06-01T02:30:00.000Z", message: "a" }]);
    await rejects(read(), /the kubelet cannot read/);
    deepEqual(await read(), [
      { time: "2027-06-01T02:30:00.000Z", message: "b" },
      { time: "2027-06-01T02:30:01.500Z", message: "" },
    ]);
    deepEqual(await read(), []);
    deepEqual(
      [calls[0], calls[3]],
      [
        { tail: 1, sinceTime: undefined },
        { tail: -1, sinceTime: "2027-06-01T02:30:01.500Z" },
      ],
    );
  });
});
