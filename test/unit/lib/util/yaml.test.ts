import { deepEqual, equal, throws } from "assert/strict";
import { parseAllDocuments } from "yaml";
import { parseYamlDocuments } from "../../../../lib/util/yaml";

describe("parseYamlDocuments", () => {
  it("reports the same errors as the library, at the same positions", () => {
    const texts = [
      "a: 1\nb: 2\na: 3",
      "x:\n  - {a: 1, a: 2}",
      "1: a\n'1': b",
      "a: 1\n---\na: 1\na: 1",
      "a:\n\tb: 1",
      "",
    ];

    for (const text of texts) {
      const [actual, expected] = [parseYamlDocuments(text), parseAllDocuments(text)].map((documents) =>
        documents.flatMap(({ errors }) => errors.map(({ code, linePos }) => ({ code, position: linePos?.[0] }))),
      );
      deepEqual(actual, expected, text);
    }
  });

  it("looks at each key of a map once", () => {
    const text = Array.from({ length: 1000 }, (_, i) => `key${i}: value`).join("\n");
    let calls = 0;

    parseYamlDocuments(text, { identifyKey: () => calls++ });
    equal(calls, 1000);
  });

  it("accepts 100 levels, and rejects more", () => {
    const nest = (levels: number): string => `${"- ".repeat(levels)}x`;

    deepEqual(parseYamlDocuments(nest(100))[0]?.errors, []);
    throws(() => parseYamlDocuments(`# A list\n${nest(101)}`), /line 2: nested more than 100 levels deep/);
  });
});
