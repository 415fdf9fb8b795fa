// What a reviewer is told about a pull request, with the real Pulumi CLI.

import { deepEqual, doesNotMatch, equal, match } from "assert/strict";
import { requirePulumi } from "../support/engine/project";
import { CheckResult, getCommentFile, Repository, typicalPullRequests } from "../support/engine/pull-requests";
import { readProjectFile } from "../support/project/project-files";
import { useCleanups } from "../support/runner/cleanup";
import { itWeekly } from "../support/runner/scope";

type Name = keyof typeof typicalPullRequests;

describe("the comment on a pull request", function () {
  this.timeout("15m");
  const defer = useCleanups();
  let repository: Repository;
  const results = new Map<Name, CheckResult>();

  before(async function () {
    await requirePulumi(this);
    repository = await Repository.deploy();
    defer(() => repository.remove());
  });

  async function check(name: Name): Promise<CheckResult> {
    const result = results.get(name) ?? (await repository.check(typicalPullRequests[name]));
    results.set(name, result);
    return result;
  }

  it("starts with the warnings that the change brings, and folds the others away", async () => {
    const { comment, status } = await check("mutual-tls-off");

    match(comment, /turns off mutual TLS[^]*Consul will restart[^]*<details>[^]*consul:alerts is not set/);
    doesNotMatch((await check("raft-multiplier")).comment, /####.*(Warnings|Settings)/);
    equal(status, 0);
  });

  it("says which protections are lifted", async () => {
    const { comment } = await check("gate-lifted");

    match(comment, /allowDeletion server-volumes .* delete or replace most or all servers and their disks/);
    match(comment, /skip consul-2 turns off the quorum gate's health checks/);
  });

  it("says that a new image replaces the system disks and keeps the data disks", async () => {
    const { comment, status } = await check("new-image");

    match(
      comment,
      /replaces the system disk of consul-consul-1, consul-consul-2, consul-consul-3.*keeps its data disk/,
    );
    doesNotMatch(comment, /No server, disk or key/);
    equal(status, 0);
  });

  it("says that a setting loses data", async () => {
    match((await check("fewer-backups")).comment, /can lose data[^]*bucketDays` is lowered from 30 to 7/);
  });

  it("says whom a change cuts off, although nothing restarts", async () => {
    const { comment } = await repository.check({ settings: { "servers.allowedCidrs.nodes": ["10.16.1.0/24"] } });

    match(comment, /take access away[^]*allowedCidrs\.nodes` .loses .*10\.16\.0\.0.*10\.16\.2\.0.* are cut off/);
  });

  for (const [name, error] of [
    ["mistyped-key", /consul:raftMultiplyer: .*did you mean `raftMultiplier`/],
    ["broken-yaml", /Pulumi\.init-prod\.yaml: .* end with a \] at line \d+/],
    ["server-moved", /cannot change the zone.* Undo the change/],
  ] as const) {
    it(`has the error and its fix: ${name}`, async () => {
      const { comment, status } = await check(name);

      match(comment, error);
      doesNotMatch(comment, /log has|Stash/);
      equal(status, 1);
    });
  }

  it("names the commit", async () => {
    await repository.check({ appendedText: "[" });
    const head = (await repository.project.expectSuccess("git rev-parse HEAD")).trim();

    match(repository.forge.comments.join(), new RegExp(`Commit ${head}\\.`));
  });

  it("says that the branch is behind, and does not advise a label", async () => {
    const { comment, status } = await check("branch-behind");

    match(comment, /The branch is behind/);
    doesNotMatch(comment, /label/);
    equal(status, 1);
  });

  it("lets a label approve the removal of an application, and nothing else", async () => {
    const removal = typicalPullRequests["application-removed"];
    // This deletes the first generation of the agents' token.
    const withOtherKey = { settings: { ...removal.settings, "tokens.agentGeneration": 3 } };

    match((await check("application-removed")).comment, /add the `allow-token-removal` label/);
    const other = await repository.check(withOtherKey, ["allow-token-removal"]);
    match(other.comment, /add the `allow-replacement` label/);
    deepEqual(
      {
        withoutLabel: (await check("application-removed")).status,
        withLabel: (await repository.check(removal, ["allow-token-removal"])).status,
        withOtherKey: other.status,
      },
      { withoutLabel: 1, withLabel: 0, withOtherKey: 1 },
    );
  });

  it("has no secret from an error, and no mention", async () => {
    const mistyped = await repository.check({
      settings: { alert: { webhookUrl: "https://example.com/hunter2" }, "servers.`\n@everyone": true },
    });
    const unquoted = await repository.check({ appendedText: "password: *hunter2\n" });

    match(mistyped.comment, /did you mean `alerts`/);
    match(mistyped.comment, /^- `+ ?@everyone/m);
    match(unquoted.comment, /Unresolved alias/);
    doesNotMatch(mistyped.comment + unquoted.comment, /hunter2/);
  });

  it("does not quote an encrypted setting whose change is a risk", async () => {
    const command = `pulumi config set -s init-prod --secret --path 'consul:apps[0].kv.write[0]' hunter2/`;
    const { comment } = await repository.check({ command });

    match(comment, /`consul:apps\[\]\.kv\.write` changes/);
    doesNotMatch(comment, /hunter2/);
  });

  itWeekly("says how to revoke the last tokens", async () => {
    const { comment } = await repository.check({ settings: { apps: undefined, "agents.controller": undefined } });

    match(comment, /would remove the stack's last ACL tokens.*Set consul:apps to \[\]/);
  });

  it("has Pulumi's advice for a protected resource", async () => {
    const { comment } = await repository.check({ settings: { backups: undefined } });

    match(comment, /cannot be deleted because it is protected.*pulumi state unprotect/);
  });

  for (const name of Object.keys(typicalPullRequests) as Name[]) {
    it(`is recorded in ${getCommentFile(name)} (update with: npm run expected)`, async () => {
      equal((await check(name)).comment, readProjectFile(getCommentFile(name)));
    });
  }
});
