import { equal } from "assert/strict";
import { execFileSync } from "child_process";
import { mkdirSync, mkdtempSync, writeFileSync } from "fs";
import { dirname, join } from "path";
import { readScript } from "../../../../../lib/consul/scripts";
import { useTempDir } from "../../../../support/runner/temp-dir";

interface Instance {
  /** They are created now. */
  readonly files?: readonly string[];
  /** Negative if the boot comes after the files. */
  readonly uptime: number | "";
  /** The script behind `rpm`. */
  readonly rpm?: string;
}

const dpkg = (...names: string[]) => ["var/lib/dpkg/status", ...names.map((name) => `var/lib/dpkg/info/${name}`)];

const printRpmAge = (seconds: number) => `echo 1000; echo $(($(date +%s) - ${seconds})); echo 2000`;

describe("reboot-required.sh", () => {
  const directory = useTempDir();

  before(function () {
    if (process.platform !== "linux") this.skip();
  });

  function check({ files = [], uptime, rpm = "exit 127" }: Instance): string {
    const root = mkdtempSync(join(directory, "root-"));
    for (const [path, content] of [...files.map((file) => [file, "x"] as const), ["rpm", rpm] as const]) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), `#!/bin/sh\n${content}`, { mode: 0o755 });
    }

    const script = `${readScript("remote/diagnostics/reboot-required.sh")}
      ps() { echo '  ${uptime}' | grep '[0-9]'; }
      PATH=$1:$PATH
      echo "$(check_reboot_required "$1")"`;
    return execFileSync("sh", ["-euc", script, "sh", root], { encoding: "utf8" }).trim();
  }

  const cases: readonly [string, Instance, string][] = [
    ["Ubuntu's flag file", { files: ["run/reboot-required"], uptime: -900 }, "yes"],
    ["a new Debian kernel", { files: dpkg("linux-image-6.12.9-amd64.md5sums"), uptime: 900 }, "yes"],
    ["a new libc6", { files: dpkg("libc6:arm64.md5sums"), uptime: 900 }, "yes"],
    ["Debian packages from before the boot", { files: dpkg("libc6:amd64.md5sums"), uptime: -900 }, "no"],
    ["a new RPM package", { rpm: printRpmAge(10), uptime: 900 }, "yes"],
    ["RPM packages from before the boot", { rpm: printRpmAge(2000), uptime: 900 }, "no"],
    ["an unreadable RPM database", { rpm: "echo 'error: cannot open Packages database' >&2; exit 1", uptime: 900 }, ""],
    ["another package manager", { uptime: 900 }, ""],
    ["an unknown boot time", { files: dpkg("systemd.md5sums"), uptime: "" }, ""],
  ];
  for (const [subject, instance, expected] of cases) {
    it(`prints ${expected || "nothing"} for ${subject}`, () => equal(check(instance), expected));
  }
});
