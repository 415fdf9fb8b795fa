import { doesNotMatch, equal, match } from "assert/strict";
import { useCleanups } from "../support/runner/cleanup";
import { eventually } from "../support/harness/health";
import { Prod, startProd } from "../support/docs/prod";
import { requirePulumi } from "../support/engine/project";
import { reservePrefix } from "../support/local/addresses";

describe("the runbook for a leaked credential", function () {
  this.timeout("20m");
  let prod: Prod;
  const defer = useCleanups();

  before(async function () {
    await requirePulumi(this);
    prod = await startProd(reservePrefix());
    defer(() => prod.stop());
  });

  it("locks out the old passphrase when someone leaves, and keeps the stack's secrets", async () => {
    const { project } = prod;
    const read = "pulumi config get note -s prod";
    await project.expectSuccess("pulumi config set --secret note kept -s prod");

    const withTypedPassphrase = { start: (script: string) => prod.start(`echo 'a new one' | (\n${script}\n)`) };
    await prod.open("docs/runbooks/token-leaked.md").run("change-secrets-provider", { shell: withTypedPassphrase });

    match(await project.expectFailure(read), /incorrect passphrase/);
    project.envVars.PULUMI_CONFIG_PASSPHRASE = "a new one";
    match(await project.expectSuccess(`${read} && pulumi config rm note -s prod && pulumi up -s prod`), /^kept/);
  });

  it("replaces every credential, and finds a token that the intruder created", async () => {
    const page = prod.open("docs/runbooks/token-leaked.md");
    const leaked = prod.readFile("management-token");
    const backdoor = { Description: "Monitoring", Policies: [{ Name: "global-management" }] };
    const { AccessorID } = await eventually("cannot create a token", () =>
      prod.api("consul-1").put<{ AccessorID: string }>("acl/token", backdoor),
    );

    page.skip("change-secrets-provider", "the previous test runs it");
    await page.run("rotate management-token");
    const { stdout } = await page.run("acl token list", { retry: true });
    match(stdout, new RegExp(`${AccessorID}\tglobal-management\tMonitoring`));
    doesNotMatch(stdout, new RegExp(prod.readFile("management-token")));
    equal(stdout.match(/Server consul-\d/g)?.length, 3);
    const own = await page.run("grep AccessorID", { retry: true });
    const ownId = own.stdout.trim().split(/\s+/).at(-1) ?? "";
    match(stdout, new RegExp(`\t${ownId}\tglobal-management\tInitial Management Token`));
    await page.run("acl token delete", { placeholders: { ACCESSOR: AccessorID } });
    await page.run("acl auth-method list", { retry: true });

    await page.run("rotate ca");
    await page.run("rotate agent-token");
    await page.run("consul members", { retry: true });
    await page.run("rotate gossip");
    page.skip("rotate app-token", "local clusters have no applications; see rotate.test.ts and teams.test.ts");

    const withPastedToken = { start: (script: string) => prod.start(`echo ${leaked} | (\n${script}\n)`) };
    const revoked = await page.run("Leaked token", { shell: withPastedToken, retry: true });
    doesNotMatch(revoked.stdout, /Policies/);
    await page.run("consul-alicloud status", { retry: true });
    page.assertComplete();
  });
});
