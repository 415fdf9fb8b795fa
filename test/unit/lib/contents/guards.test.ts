import { doesNotThrow, throws } from "assert/strict";
import type { DesiredState } from "../../../../lib/contents/desired";
import { checkDeletions } from "../../../../lib/contents/guards";

function deleteOfTenKeys(count: number, allowedDeletions = 0): void {
  const managed = Array.from({ length: 10 }, (_, i) => ({ kind: "keys" as const, name: `k${i}`, folder: "contents" }));
  const items = managed.slice(count).map((item) => ({ ...item, file: `kv/${item.name}` }));

  checkDeletions({ folders: [], items, allowedDeletions } as unknown as DesiredState, managed, managed.slice(0, count));
}

describe("checkDeletions", () => {
  it("allows half of the keys to be deleted, and more only up to contentsAllowDeletions", () => {
    doesNotThrow(() => deleteOfTenKeys(5));
    throws(() => deleteOfTenKeys(6), /refusing to delete 6 of the 10/);

    doesNotThrow(() => deleteOfTenKeys(6, 6));
    throws(() => deleteOfTenKeys(7, 6), /refusing to delete 7 of the 10/);
  });

  it("allows no deletion in a folder whose checkout git cannot confirm", () => {
    const folders = [{ id: "contents", checkout: { problem: "git is missing" } }];
    const deleteIn = (folder: string) => () =>
      checkDeletions(
        { folders, allowedDeletions: 10 } as unknown as DesiredState,
        [],
        [{ kind: "keys", name: "k", folder }],
      );

    throws(deleteIn("contents"), /until git works/);
    doesNotThrow(deleteIn("app orders"));
  });
});
