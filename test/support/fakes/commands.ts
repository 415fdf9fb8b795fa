import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";

/** A temporary directory for a script under test, with fake commands that shadow the real ones. */
export interface FakeCommands {
  readonly directory: string;
  /**
   * The environment for the script. The fake commands come first on PATH, FAKE_DIR and TMPDIR point to the directory,
   * and the Consul address and token are placeholders.
   */
  readonly environment: Readonly<Record<string, string>>;
  /** Writes a file in the directory and returns its path. */
  readonly file: (name: string, content: string) => string;
}

/**
 * Runs `action` with fake commands, then removes their directory. If `action` returns a promise, waits for it first.
 * @param scripts the text of each fake command, by name
 */
export function withFakeCommands<T>(scripts: Readonly<Record<string, string>>, action: (fakes: FakeCommands) => T): T {
  const directory = mkdtempSync(join(tmpdir(), "consul-fake-commands-"));
  const file = (name: string, content: string) => {
    const path = join(directory, name);
    writeFileSync(path, content);
    return path;
  };
  const cleanUp = () => rmSync(directory, { recursive: true });

  let isAsync = false;
  try {
    mkdirSync(join(directory, "bin"));
    for (const [name, text] of Object.entries(scripts)) chmodSync(file(`bin/${name}`, text), 0o755);

    const environment = {
      PATH: `${join(directory, "bin")}:${process.env.PATH ?? ""}`,
      FAKE_DIR: directory,
      TMPDIR: directory,
      CONSUL_HTTP_ADDR: "https://server",
      CONSUL_HTTP_TOKEN_FILE: file("token", "secret"),
    };
    const result = action({ directory, environment, file });

    isAsync = result instanceof Promise;
    return result instanceof Promise ? (result.finally(cleanUp) as T) : result;
  } finally {
    if (!isAsync) cleanUp();
  }
}
