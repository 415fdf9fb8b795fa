import { deepEqual, equal } from "assert/strict";
import { completeChecks, fail, hops, pass, toReport, warn } from "../../../../../cli/commands/verify/report";
import { getExitCode } from "../../../../../cli/report/define-report";

const common = { stack: "prod", datacenter: "dc1" };

describe("the report of verify", () => {
  it("has every hop in order, and skips those that were not reached", () => {
    const checks = completeChecks(
      [pass("alerts", "sent"), pass("kv", "read"), pass("servers", "alive")],
      "not reached",
    );

    deepEqual(
      checks.map(({ id }) => id),
      [...hops, "alerts"],
    );
    equal(checks.filter(({ status }) => status === "unknown").length, hops.length - 2);
  });

  it("puts a fix under its failure, names the broken hops last, and escapes text from the cluster", () => {
    const checks = [pass("servers", "alive"), fail("pods", "denied:\n\x1b[2Jpolicy", "Allow it")];

    deepEqual(toReport(common, checks).formatText(false).split("\n"), [
      "ok      servers  alive",
      "failed  pods     denied: \\u001b[2Jpolicy",
      "                 Fix: Allow it",
      "",
      "prod (datacenter dc1): FAILED at pods",
      "",
    ]);
  });

  it("has its own field and status names in JSON", () => {
    const { json } = toReport(common, completeChecks([warn("servers", "slow", "Wait")], "not reached"));

    deepEqual(json.checks.slice(0, 2), [
      { hop: "servers", status: "warning", message: "slow", fix: "Wait" },
      { hop: "agents", status: "skipped", message: "not reached" },
    ]);
  });

  it("exits with 0 for skipped hops, 1 for a broken one, and 130 after Ctrl-C", () => {
    const reports = [
      toReport(common, completeChecks([], "not reached")),
      toReport(common, [fail("kv", "denied", "Allow it")]),
      toReport(common, [], "SIGINT"),
    ];

    deepEqual(reports.map(getExitCode), [0, 1, 130]);
    deepEqual(
      reports.map(({ json }) => json.ok),
      [true, false, false],
    );
  });

  it("counts warnings in the summary", () => {
    const text = toReport({ ...common, component: "east" }, [warn("acl", "open", "Close it")]).formatText(false);
    equal(text.trim().split("\n").at(-1), "prod, east (datacenter dc1): verified, with 1 warning");
  });
});
