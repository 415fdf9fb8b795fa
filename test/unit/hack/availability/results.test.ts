import { deepEqual, match, ok } from "assert/strict";
import { readFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../../../cli/project/paths";
import { fallbackHeading, findHeading } from "../../../../hack/availability/groups";
import { mergeResults, readResults } from "../../../../hack/availability/results";
import {
  formatComparison,
  formatRemovalTimes,
  formatSummary,
  listFailures,
  listWorseFigures,
} from "../../../../hack/availability/table";
import { parseTableRows } from "../../../support/docs/documents";
import { combine, Sample, summarize } from "../../../support/e2e/samples";

const met = { figures: combine([]), note: "", hasRecovered: true, missedTargets: [], timeline: "", host: "", load: 0 };
const missed = { ...met, missedTargets: ["no call fails"] };

describe("availability results", () => {
  it("fail for a missed target or an error, but not for the baseline's figures", () => {
    const rows = [
      { event: "a", result: met, withoutCache: missed, baseline: missed },
      { event: "b", errors: { result: "timeout" } },
    ];

    deepEqual(listFailures(rows), ["a (cache off): target missed: no call fails", "b (cache on): not measured"]);
    match(formatSummary([{ event: "a", result: missed }]), /misses a target/);
  });

  it("name what is worse than without the controller, whose own figures have no targets", () => {
    const worse = { ...met, figures: { ...met.figures, failedCalls: 1 } };
    const rows = [
      { event: "a", result: worse, withoutController: missed },
      { event: "b", result: met, errors: { withoutController: "timeout" } },
    ];

    deepEqual(listWorseFigures(rows, "withoutController"), ["a: Failed calls"]);
    deepEqual(listFailures(rows), ["b (controller off): not measured"]);
  });

  it("keep what a run did not measure", () => {
    const stored = [
      { event: "b", result: missed, baseline: missed },
      { event: "removed", result: met },
    ];

    deepEqual(mergeResults(["a", "b"], stored, [{ event: "b", result: met }]), [
      { event: "b", result: met, baseline: missed },
    ]);
  });

  it("are the figures in the manual", () => {
    const removePadding = (text: string) => text.replace(/[ -]/g, "");
    const pages = ["docs/reference/availability.md", "docs/contributing/measurements.md"];
    const manual = pages.map((page) => readFileSync(join(programDir, page), "utf8")).join();

    for (const format of [formatSummary, formatRemovalTimes, formatComparison]) {
      ok(removePadding(manual).includes(removePadding(format(readResults()))), format.name);
    }
  });

  it("are grouped by what fails, with the most seconds of traffic lost first", () => {
    const measure = (failedCalls: number, samples: number) => ({
      ...met,
      figures: { ...met.figures, failedCalls, samples },
    });
    const summary = formatSummary([
      { event: "A new event", result: measure(0, 3000), baseline: measure(0, 10) },
      { event: "Cache rollout", result: measure(0, 20) },
      { event: "A node's cache crashes", result: measure(1, 2) },
      { event: "A node's cache hangs", result: measure(60, 3000) },
    ]);

    deepEqual(summary.match(/^## .*|\S+ s \(.*?\)/gm), [
      "## A node, its agent or its cache fails",
      "10 s (60 of 3000)",
      "0.2 s (1 of 2)",
      "## Other events",
      "0 s (0 of 3000)",
      "0 s (0 of 10)",
    ]);
    match(summary, /^In 1 more events?, .* no call failed/);
  });

  it("say what stays wrong after an event, because no call need fail", () => {
    const describeLasting = (figures: object) =>
      formatSummary([{ event: "a", result: { ...met, hasRecovered: false, figures: { ...met.figures, ...figures } } }]);

    match(describeLasting({ missingSeconds: 44, deadSeconds: 5 }), /, but \*\*a healthy instance stays unlisted/);
    match(describeLasting({ failedCalls: 1, deadSeconds: 18 }), /, and \*\*a dead instance stays listed/);
  });

  it("each belong to a group", () => {
    const events = readResults().map(({ event }) => event);
    deepEqual(
      events.filter((event) => findHeading(event) === fallbackHeading),
      [],
    );
  });

  it("are the figures that the README quotes for each event", () => {
    const readme = readFileSync(join(programDir, "README.md"), "utf8");
    const figure = /\d+ of \d+/;
    const quoted = parseTableRows(readme).filter((cells) => figure.test(cells.join()));
    const summary = parseTableRows(formatSummary(readResults()));

    ok(quoted.length > 0);
    deepEqual(
      quoted,
      quoted.map(([event]) => summary.find(([name]) => name === event)),
    );
  });

  it("count an unlisted instance as missing, unless it then stops", () => {
    const toSample = (state: string): Sample => {
      const lookup = { addresses: state === "listed" ? ["a"] : [] };
      const instances = { a: state === "stopped" ? null : { id: "pod" } };
      return { time: 0, instances, dns: lookup, http: lookup, call: {}, kv: {}, backgroundErrors: [] };
    };
    const measure = (last: string) => summarize(["listed", "unlisted", last].map(toSample)).missingSeconds;

    deepEqual(["listed", "unlisted", "stopped"].map(measure), [0.5, 1, 0]);
  });
});
