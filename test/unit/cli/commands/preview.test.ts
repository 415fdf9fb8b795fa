import { equal } from "assert/strict";
import { applyLineDiff, createLineDiff } from "../../../../cli/commands/preview/line-diff";

describe("the difference of two texts", () => {
  const from = "head\na\nb\nc\nd\ntail\n";
  const to = "head\na\nB\nc\ntail\nmore\n";
  const difference = " 2 lines\n-b\n+B\n 1 lines\n-d\n 1 lines\n+more\n 1 lines\n";

  it("is lines that go and come, and how many lines stay between them", () =>
    equal(createLineDiff(from, to), difference));

  it("gives the second text again, from the first", () => {
    equal(applyLineDiff(from, difference), to);
    for (const [one, other] of [
      ["", ""],
      ["a", "a"],
      ["", "a\n"],
      ["-a\n+b\n 3 lines", "+a\n-b\n\n 4 lines"],
    ] as const) {
      equal(applyLineDiff(one, createLineDiff(one, other)), other);
      equal(applyLineDiff(other, createLineDiff(other, one)), one);
    }
  });

  it("leaves a line in the text that is not the line which it takes away", () => {
    equal(applyLineDiff(from.replace("b", "new"), difference), to.replace("B", "new\nB"));
  });
});
