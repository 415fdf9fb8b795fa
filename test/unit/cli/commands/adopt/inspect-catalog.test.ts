import { deepEqual } from "assert/strict";
import { ApiReader } from "../../../../../cli/commands/adopt/api-reader";
import { findRejectedKeys } from "../../../../../cli/commands/adopt/inspect-catalog";

describe("findRejectedKeys", () => {
  it("also reports a name whose URL addresses another key", async () => {
    const keys = ["a/b", "folder/", "a//b", "a/./b", "a/.", "folder//", "./", "files/My%20Report"];
    const api = { read: () => Promise.resolve(keys) } as unknown as ApiReader;

    deepEqual(await findRejectedKeys(api), [
      { key: "a//b", problem: 'is read as "a/b"' },
      { key: "a/./b", problem: 'is read as "a/b"' },
      { key: "a/.", problem: 'is read as "a"' },
      { key: "folder//", problem: 'is read as "folder/"' },
      { key: "files/My%20Report", problem: "has a percent escape, and a space or .. once it is decoded" },
    ]);
  });
});
