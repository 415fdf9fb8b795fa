import { deepEqual } from "assert/strict";
import { findKeyNameProblem } from "../../../../../lib/consul/api/key-names";

describe("findKeyNameProblem", () => {
  const ordinary = ["config/app,prod/data", "folder/", "a.b-c_d"];
  const unusual = ["acme - hostname", "foo/baz%2Fqux", "con..fig", "100%", "配置", "50% of%20it", "%ff"];
  const escaped = ["..%2F..%2Fetc", "%2e%2e/a", "files/My%20Report", "a b%2F", "con..fig%41", "%ff%20x"];
  const invalid = ["/data/dev", " a", "a ", "a/../b", "..", ...escaped];

  const listRejected = (version: string) =>
    [...ordinary, ...unusual, ...invalid].filter((key) => findKeyNameProblem(key, version) !== undefined);

  it("accepts every name before 1.21.5", () => {
    for (const version of ["1.7.3", "1.14.11", "1.21.4"]) deepEqual(listRejected(version), []);
  });

  it("accepts only a few characters in 1.21.5", () => {
    deepEqual(listRejected("1.21.5"), [...unusual, ...invalid]);
  });

  it("rejects a leading slash, outer spaces, path traversal and some escapes in later versions", () => {
    for (const version of ["1.22.5", "1.22.5+ent", "2.1.0"]) deepEqual(listRejected(version), invalid);
  });
});
