import { deepEqual, equal, match, ok } from "assert/strict";
import { createDoctorCommand } from "../../../../../cli/commands/doctor/command";
import { checkIds } from "../../../../../cli/commands/doctor/doctor";
import { DoctorResult } from "../../../../../cli/commands/doctor/report";
import { createAccount } from "../../../../support/alicloud/account";
import { useFakeAlicloud } from "../../../../support/alicloud/hooks";
import { usePublicSites } from "../../../../support/fakes/public-sites";
import { runCommand } from "../../../../support/cli/run-command";

// These use the committed stack files, whose IDs are examples.
describe("the doctor command", function () {
  this.timeout(120_000);
  const getFake = useFakeAlicloud();
  usePublicSites(getFake);

  beforeEach(() => {
    getFake().account = createAccount("cn-hangzhou", ["h", "i", "j"]);
  });

  async function doctor(...args: string[]) {
    let [stdout, stderr] = ["", ""];
    const code = await runCommand(
      createDoctorCommand(),
      args,
      (text) => (stdout += text),
      (text) => (stderr += text),
    );
    return { code, stdout, stderr };
  }

  it("prints each problem with its fix and its section, and exits with 1", async () => {
    const { code, stdout } = await doctor("prod");

    equal(code, 1);
    match(
      stdout,
      /^fail +placeholders +consul:servers\.vpcId .*\n +Fix: Replace .*\n +See docs\/reference\/checks\.md#placeholders$/m,
    );
    match(stdout, /^ok +balance +12500\.00 USD available$/m);
    match(stdout, /^unknown +\d+ checks +not checked: consul:cluster\.ackClusterId is a placeholder$/m);
    const [, warnings] =
      /\nprod: \d+ ok, \d+ failed, (\d+) with warnings, \d+ unknown\. Fix the failures/.exec(stdout) ?? [];
    match(stdout, /^warn\w* +settings +consul:imageRegistry .* has no login$/m);
    equal(Number(warnings), 1);
  });

  it("prints one row for all checks that need the credentials, but keeps each in the JSON", async () => {
    getFake().account.errors["sts:GetCallerIdentity"] = { status: 400, code: "InvalidSecurityToken.Expired" };
    const message = "not checked: the identity check failed";

    const { checks } = JSON.parse((await doctor("prod", "--json")).stdout) as DoctorResult;
    const blocked = checks.filter((check) => check.message === message).map(({ id }) => id);
    ok(blocked.includes("balance") && blocked.includes("cost"));

    const { code, stdout } = await doctor("prod");
    const rows = stdout.split("\n").filter((line) => line.endsWith(message));
    equal(code, 1);
    match(rows.join("\n"), new RegExp(`^unknown +${blocked.length} checks +${message}$`));
  });

  it("prints JSON, and leaves out skipped checks", async () => {
    const { stdout } = await doctor("--stack", "organization/consul/prod", "--json", "--skip", "balance");
    const report = JSON.parse(stdout) as DoctorResult;

    deepEqual([report.ok, report.skipped, report.monthlyCost?.currency], [false, ["balance"], "USD"]);
    ok(!report.checks.some(({ id }) => id === "balance"));
  });

  it("exits with 3 if a check is unknown, and with 0 if that is allowed", async () => {
    getFake().account.denied = ["bss:QueryAccountBalance"];
    const others = checkIds.filter((id) => id !== "balance").flatMap((id) => ["--skip", id]);

    equal((await doctor("prod", ...others)).code, 3);
    equal((await doctor("prod", ...others, "--allow-unknown")).code, 0);
  });

  it("exits with 0 for the local stack, without any request", async () => {
    getFake().calls.length = 0;
    deepEqual([(await doctor("local")).code, getFake().calls], [0, []]);
  });

  it("exits with 2 for an unknown stack or check", async () => {
    const missing = await doctor("nowhere", "--json");
    deepEqual([missing.code, (JSON.parse(missing.stdout) as DoctorResult).ok], [2, false]);

    const misspelled = await doctor("prod", "--skip", "dryrun");
    equal(misspelled.code, 2);
    match(misspelled.stderr, /no check named dryrun\. The checks are: settings, /);
  });
});
