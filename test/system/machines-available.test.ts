import { equal, match } from "assert/strict";
import { execFile } from "child_process";
import { mkdtempSync, rmSync, writeFileSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { promisify } from "util";

/** Where machines cannot boot, one line says why before the tests. */
describe("tests of machines that cannot boot", function () {
  this.timeout("10m"); // the first run on a machine installs packages
  const directory = mkdtempSync(join(tmpdir(), "consul-without-machines-"));

  before(function () {
    if (process.platform === "linux" && process.getuid?.() === 0) return;
    console.error("skipped: these tests take rights away, which needs root on Linux");
    this.skip();
  });
  after(() => rmSync(directory, { recursive: true }));

  /** What the hook of such tests says in a process of its own. @param command what starts Node, and with which rights */
  async function said(env: Record<string, string>, first = "", command: readonly string[] = []): Promise<string> {
    const script = `${first}
      const { machinesOrSkip } = require(${JSON.stringify(join(__dirname, "../support/system/machines-available"))});
      machinesOrSkip({ skip: () => console.error("and the tests are skipped") })
        .catch((error) => console.error("failed: " + error.message));`;
    const [program, ...args] = [...command, process.execPath, "-r", "sucrase/register/ts", "-e", script];
    const { stderr } = await promisify(execFile)(program, args, { env: { ...process.env, MACHINES: "", ...env } });
    return stderr;
  }

  it("are skipped where nobody is root", async () => {
    const line = "machines need root (namespaces, mounts, loop devices): run the tests as root";
    equal(await said({}, "process.getuid = () => 1000;"), `skipped: ${line}\nand the tests are skipped\n`);
  });

  it("are skipped where a tool is missing, with its package, and with the reason why it cannot be installed", async () => {
    const PATH = directory;
    match(
      await said({ PATH }),
      /^skipped: machines need .*systemd-nspawn.* \(in Debian: apt-get install .*systemd-container.*\)\nand .*\n$/,
    );
    writeFileSync(join(directory, "apt-get"), "#!/bin/sh\necho 'E: no such package' >&2\nexit 100\n", { mode: 0o755 });
    match(
      await said({ PATH }),
      /^installing .*\nskipped: machines need .*systemd-nspawn.*, and "apt-get install .*" failed: E: no such package\nand .*\n$/,
    );
  });

  const withoutMounts = ["setpriv", "--bounding-set=-sys_admin"];

  it("are skipped where the kernel refuses a step", async () => {
    const line = /^skipped: machines cannot boot here: .*unshare.*Operation not permitted\nand .*\n$/m;
    match(await said({}, "", withoutMounts), line);
  });

  it("fail where machines are required", async () => {
    const line = /^failed: machines cannot boot here: .*Operation not permitted; MACHINES=required .*\n$/m;
    match(await said({ MACHINES: "required" }, "", withoutMounts), line);
  });
});
