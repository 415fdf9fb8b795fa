import { equal, match } from "assert/strict";
import { execFile } from "child_process";
import { mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { promisify } from "util";

/** If machines cannot boot, the suite is skipped with a one-line reason. */
describe("requireMachines", function () {
  this.timeout("10m"); // the first run on a host installs packages
  const directory = mkdtempSync(join(tmpdir(), "consul-without-machines-"));

  before(function () {
    if (process.platform === "linux" && process.getuid?.() === 0) return;
    console.error("skipped: these tests drop capabilities, which requires root on Linux");
    this.skip();
  });
  after(() => rmSync(directory, { recursive: true }));

  /**
   * Calls requireMachines in a child process and returns its stderr.
   * @param prelude JavaScript to run first
   * @param wrapper a command that starts Node with fewer privileges
   */
  async function runCheck(env: Record<string, string>, prelude = "", wrapper: readonly string[] = []): Promise<string> {
    const script = `${prelude}
      const { requireMachines } = require(${JSON.stringify(join(__dirname, "../support/system/machines-available"))});
      requireMachines({ skip: () => console.error("and the tests are skipped") })
        .catch((error) => console.error("failed: " + error.message));`;
    const [program, ...args] = [...wrapper, process.execPath, "-r", "sucrase/register/ts", "-e", script];

    const { stderr } = await promisify(execFile)(program, args, { env: { ...process.env, MACHINES: "", ...env } });
    return stderr;
  }

  it("skips if the user is not root", async () => {
    const line = "machines need root (namespaces, mounts, loop devices): run the tests as root";
    equal(await runCheck({}, "process.getuid = () => 1000;"), `skipped: ${line}\nand the tests are skipped\n`);
  });

  it("skips if a tool is missing, and names its package and why it cannot be installed", async () => {
    const PATH = directory;
    match(
      await runCheck({ PATH }),
      /^skipped: machines need .*systemd-nspawn.* \(in Debian: apt-get install .*systemd-container.*\)\nand .*\n$/,
    );

    writeFileSync(join(directory, "apt-get"), "#!/bin/sh\necho 'E: no such package' >&2\nexit 100\n", { mode: 0o755 });
    match(
      await runCheck({ PATH }),
      /^installing .*\nskipped: machines need .*systemd-nspawn.*, and "apt-get install .*" failed: E: no such package\nand .*\n$/,
    );
  });

  const withoutSysAdmin = ["setpriv", "--bounding-set=-sys_admin"];

  it("skips if the kernel denies an operation", async () => {
    const line = /^skipped: machines cannot boot here: .*unshare.*Operation not permitted\nand .*\n$/m;
    match(await runCheck({}, "", withoutSysAdmin), line);
  });

  it("fails instead of skipping if MACHINES=required", async () => {
    const line = /^failed: machines cannot boot here: .*Operation not permitted; MACHINES=required .*\n$/m;
    match(await runCheck({ MACHINES: "required" }, "", withoutSysAdmin), line);
  });
});
