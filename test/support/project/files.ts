import { mkdirSync, rmSync, writeFileSync } from "fs";
import { dirname, join } from "path";

/** File contents by relative path. An object is written as JSON, and null removes the path. */
export type Files = Readonly<Record<string, string | Buffer | object | null>>;

export function writeFiles(root: string, files: Files): void {
  for (const [path, content] of Object.entries(files)) {
    const file = join(root, path);
    if (content === null) {
      rmSync(file, { recursive: true, force: true });
      continue;
    }
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, typeof content === "string" || Buffer.isBuffer(content) ? content : JSON.stringify(content));
  }
}
