import { chmodSync, mkdirSync, writeFileSync } from "fs";
import { join } from "path";
import { createTempDir } from "../runner/temp-dir";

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
 * Runs `action` with fake commands.
 * @param scripts the text of each fake command, by name
 */
export function withFakeCommands<T>(scripts: Readonly<Record<string, string>>, action: (fakes: FakeCommands) => T): T {
  const directory = createTempDir();
  const file = (name: string, content: string) => {
    const path = join(directory, name);
    writeFileSync(path, content);
    return path;
  };

  mkdirSync(join(directory, "bin"));
  for (const [name, text] of Object.entries(scripts)) chmodSync(file(`bin/${name}`, text), 0o755);

  const environment = {
    PATH: `${join(directory, "bin")}:${process.env.PATH ?? ""}`,
    FAKE_DIR: directory,
    TMPDIR: directory,
    CONSUL_HTTP_ADDR: "https://server",
    CONSUL_HTTP_TOKEN_FILE: file("token", "secret"),
  };
  return action({ directory, environment, file });
}
