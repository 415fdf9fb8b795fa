import { deepEqual, equal } from "assert/strict";
import { execFileSync } from "child_process";
import fc from "fast-check";
import { decodeDense, encodeDense, pythonDecoder } from "../../../../lib/instance/dense-encoding";

describe("the dense encoding", () => {
  const anyText = fc.oneof(fc.string({ unit: "binary" }), fc.string({ size: "medium" }), fc.lorem({ maxCount: 200 }));
  let texts: string[];
  let encoded: string[];

  before(async () => {
    texts = await fc.sample(anyText, { seed: 1, numRuns: 40 });
    encoded = texts.map(encodeDense);
  });

  it("is one line of visible ASCII characters", () => {
    deepEqual(
      encoded.filter((line) => !/^[!-~]+$/.test(line)),
      [],
    );
  });

  it("is decoded by Python, at every length of the last block", () => {
    const eachLine = `import sys\nfor _ in range(${texts.length}): exec(sys.argv[1])`;
    const output = execFileSync("python3", ["-Ic", eachLine, pythonDecoder], { input: encoded.join("\n") });

    equal(output.toString(), texts.join(""));
    equal(new Set(encoded.map(({ length }) => length % 11)).size, 9);
  });

  it("leaves the size unknown, as liblzma before 5.2.6 requires of a stream with an end marker", () => {
    const printSize = "import lzma, sys\nlzma.decompress = lambda stream: stream[5:13]\nexec(sys.argv[1])";
    equal(
      execFileSync("python3", ["-Ic", printSize, pythonDecoder], { input: encoded[0] }).toString("hex"),
      "ff".repeat(8),
    );
  });

  it("is decoded for display", () => {
    deepEqual(encoded.map(decodeDense), texts);
  });
});
