import { deepEqual, equal } from "assert/strict";
import { join } from "path";
import { configuredFolders, DesiredState, loadDesiredState } from "../../../../lib/contents/desired";
import { formatChanges } from "../../../../lib/contents/format";
import { previewChanges } from "../../../../lib/contents/preview";
import { app } from "../../../support/project/contents-project";
import { Files, writeFiles } from "../../../support/project/files";
import { useTempDir } from "../../../support/runner/temp-dir";

describe("previewChanges", () => {
  const project = useTempDir();
  const settings = {
    contents: "main",
    apps: [app("orders", "moved")],
    secretKeys: { pin: "1" },
    contentsSecrets: { db: "1" },
  };

  function checkOut(files: Files): DesiredState {
    writeFiles(project, { main: null, orders: null, other: null, "orders/.gitkeep": "", ...files });
    const sources = configuredFolders(settings, project);
    return loadDesiredState({
      stack: "prod",
      owner: "prod",
      settings,
      sources,
      otherDirectories: [join(project, "other")],
    });
  }

  it("counts neither a move nor an ignored key as a deletion", () => {
    const { items } = checkOut({
      "main/kv/moved": "1",
      "main/kv/away": "1",
      "main/kv/ignored": "1",
      "main/kv/gone": "1",
    });
    const desired = checkOut({ "orders/kv/moved": "1", "other/kv/away": "1", "main/.consulignore": "kv/ignored" });

    const { changes, kept } = previewChanges({ ...settings, items }, desired, settings);
    equal(formatChanges(changes, []), "- kv/gone\n    -1");
    deepEqual(
      kept.map(({ name }) => name),
      ["away", "ignored"],
    );
  });

  it("shows which keys a rotated secret changes, but not its value", () => {
    const desired = checkOut({ "main/kv/a": "x=${pulumi-secret:db}" });
    const rotated = { secretKeys: { pin: "2" }, contentsSecrets: { db: "2" } };

    const { changes } = previewChanges({ ...settings, items: desired.items }, desired, rotated);
    equal(formatChanges(changes, []), "~ kv/a\n    [secret]\n~ kv/pin\n    [secret]");
  });
});
