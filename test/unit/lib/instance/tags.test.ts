import { equal } from "assert/strict";
import { getConfigTags } from "../../../../lib/instance/tags";

describe("getConfigTags", () => {
  it("leaves out file fingerprints that exceed the 128 characters of a tag value", () => {
    const getTag = (files: string) =>
      getConfigTags({ text: "", config: "c", start: "s", files, paths: [] })["consul-files"];
    equal(getTag("abc".repeat(42))?.length, 126);
    equal(getTag("abc".repeat(43)), undefined);
  });
});
