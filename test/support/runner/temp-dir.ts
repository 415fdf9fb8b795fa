// Temporary directories for tests. Their mode is 0700, and their names are short, because a Unix socket's path must be.

import { randomUUID } from "crypto";
import { mkdirSync, mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";

/**
 * Creates a directory from within a test or a hook. test-run.ts removes it at the end of the run, with the rest of
 * TMPDIR. Code that also runs while the files are loaded, or outside Mocha, must remove it itself.
 */
export function createTempDir(): string {
  return mkdtempSync(join(tmpdir(), "dir-"));
}

/**
 * Returns the path of a directory for the enclosing suite. It exists in the `before` hooks that are defined after this
 * call, and until all of the suite's `after` hooks have run.
 */
export function useTempDir(): string {
  const directory = join(tmpdir(), `dir-${randomUUID().slice(0, 8)}`);

  before("create the temporary directory", function () {
    mkdirSync(directory, { mode: 0o700 });
    // Added only now, so that it runs after the hooks that stop whatever uses the directory.
    this.test?.parent?.afterAll("remove the temporary directory", () => remove(directory));
  });
  return directory;
}

/**
 * Like `useTempDir`, but empties the directory before each test. The path stays the same, so if something is cached by
 * path, or a process can outlive its test, call `createTempDir` in `beforeEach` instead.
 */
export function useTempDirPerTest(): string {
  const directory = useTempDir();

  beforeEach("empty the temporary directory", () => {
    remove(directory);
    mkdirSync(directory, { mode: 0o700 });
  });
  return directory;
}

function remove(directory: string): void {
  rmSync(directory, { recursive: true, force: true });
}
