import { equal } from "assert/strict";
import { applyLineDiff, createLineDiff } from "../../../../cli/commands/preview/line-diff";

describe("line diffs", () => {
  const from = "head\na\nb\nc\nd\ntail\n";
  const to = "head\na\nB\nc\ntail\nmore\n";
  const diff = " 2 lines\n-b\n+B\n 1 lines\n-d\n 1 lines\n+more\n 1 lines\n";

  it("list removed and added lines, and count the unchanged lines between them", () =>
    equal(createLineDiff(from, to), diff));

  it("reproduce the new text when applied to the old one", () => {
    equal(applyLineDiff(from, diff), to);
    for (const [left, right] of [
      ["", ""],
      ["a", "a"],
      ["", "a\n"],
      ["-a\n+b\n 3 lines", "+a\n-b\n\n 4 lines"],
    ] as const) {
      equal(applyLineDiff(left, createLineDiff(left, right)), right);
      equal(applyLineDiff(right, createLineDiff(right, left)), left);
    }
  });

  it("keep a line that differs from the one to remove", () => {
    equal(applyLineDiff(from.replace("b", "new"), diff), to.replace("B", "new\nB"));
  });
});
