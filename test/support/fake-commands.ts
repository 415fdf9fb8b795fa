import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";

/** A directory for a script under test, with programs that stand in for those of the machine. */
export interface StandIns {
  readonly directory: string;
  /** What the script is run with: the programs first on PATH, PLAY and TMPDIR for the directory, and a server with its token. */
  readonly environment: Readonly<Record<string, string>>;
  /** Writes a file there. @returns its path */
  readonly file: (name: string, content: string) => string;
}

/** Gives `act` such a directory and removes it afterwards, once a promise of `act` has settled. @param programs by name, as text */
export function withStandIns<T>(programs: Readonly<Record<string, string>>, act: (standIns: StandIns) => T): T {
  const directory = mkdtempSync(join(tmpdir(), "consul-stand-ins-"));
  const file = (name: string, content: string) => {
    writeFileSync(join(directory, name), content);
    return join(directory, name);
  };
  const remove = () => rmSync(directory, { recursive: true });
  let pending = false;
  try {
    mkdirSync(join(directory, "bin"));
    for (const [name, text] of Object.entries(programs)) chmodSync(file(`bin/${name}`, text), 0o755);
    const environment = {
      PATH: `${join(directory, "bin")}:${process.env.PATH ?? ""}`,
      PLAY: directory,
      TMPDIR: directory,
      CONSUL_HTTP_ADDR: "https://server",
      CONSUL_HTTP_TOKEN_FILE: file("token", "secret"),
    };
    const result = act({ directory, environment, file });
    pending = result instanceof Promise;
    return result instanceof Promise ? (result.finally(remove) as T) : result;
  } finally {
    if (!pending) remove();
  }
}
