import { deepEqual, equal, ok } from "assert/strict";
import { execFile } from "child_process";
import { readdirSync, readFileSync } from "fs";
import { join } from "path";
import { promisify } from "util";
import { programDir } from "../../cli/project/paths";
import { pictureDirectory, reproducibleImages } from "../../hack/pictures/command";
import { documents } from "../support/docs/documents";
import { createTempDir } from "../support/runner/temp-dir";

describe("the images in docs/pictures", () => {
  it("match what npm run pictures generates from the committed sources", async () => {
    const directory = createTempDir();
    // Use a child process: Observable Plot computes different subpixel offsets when it runs inside a test.
    const args = ["hack/run.js", "pictures", "--dir", directory, ...Object.keys(reproducibleImages)];
    await promisify(execFile)(process.execPath, args, { cwd: programDir });

    const generated = readdirSync(directory);
    ok(generated.length >= Object.keys(reproducibleImages).length);
    for (const file of generated) {
      // Not equal(): the diff of two images would be thousands of lines.
      const isUpToDate = readFileSync(join(directory, file)).equals(readFileSync(join(pictureDirectory, file)));
      ok(isUpToDate, `docs/pictures/${file} is out of date: run npm run pictures`);
    }
  });

  it("are all used in a document", () => {
    const texts = [...documents, "hack/bench/results.md"].map((document) =>
      readFileSync(join(programDir, document), "utf8"),
    );
    const isUsed = (file: string) =>
      texts.some((text) => text.includes(`pictures/${file})`)) || file.includes(".zh-CN.");

    deepEqual(
      readdirSync(pictureDirectory).filter((file) => !isUsed(file)),
      [],
    );
  });

  it("have their own background in both the light and the dark color scheme", () => {
    for (const file of readdirSync(pictureDirectory).filter((name) => name.endsWith(".svg"))) {
      const picture = readFileSync(join(pictureDirectory, file), "utf8");
      ok(picture.includes("@media(prefers-color-scheme:dark)"), file);
      equal(/<rect x="0.5" y="0.5" [^>]*fill:var\(--ground\)/.test(picture), true, file);
    }
  });
});
