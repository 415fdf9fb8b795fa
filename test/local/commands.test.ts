import { deepEqual, match, ok } from "assert/strict";
import { randomUUID } from "crypto";
import { copyFileSync } from "fs";
import { writeFile } from "fs/promises";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { buildGrantObjects, getGrantOwner } from "../../lib/consul/acl/applications";
import { appendOwner } from "../../lib/consul/acl/objects";
import { eventually, waitUntilHealthy } from "../support/harness/health";
import { supportsLeadershipTransfer } from "../../lib/consul/versions/releases";
import { testedVersion } from "../support/runner/consul-binary";
import { documents } from "../support/docs/documents";
import { useCluster } from "../support/local/cluster";
import { runInServerShell } from "../support/local/server-shell";
import { isTokenValid, reviewerJwt } from "../support/local/tokens";
import { findCommand, readRunbook, toScript } from "../support/docs/runbook";

/** A documented command's setup, placeholder values and expected output. */
interface Case {
  readonly before?: () => Promise<unknown>;
  readonly placeholders?: () => Promise<Record<string, string>>;
  readonly expected: RegExp;
  /** Repeat the command if it fails, which a known fault of Consul can cause. */
  readonly retry?: boolean;
}

const manualRestorePage = "docs/runbooks/restore-snapshot.md";

describe("documented commands on a local cluster", function () {
  this.timeout(600_000);
  const cluster = useCluster({ agents: 3 });
  const { tempDir: directory } = cluster;

  before(function () {
    copyFileSync(join(programDir, "examples/catalog-sync/external.json"), join(directory, "external.json"));
  });

  const api = () => cluster.api("server-1");
  const findFollowerId = async () => {
    type Peers = { Servers: { ID: string; Leader: boolean }[] };
    const { Servers } = await api().get<Peers>("operator/raft/configuration");
    return Servers.find(({ Leader }) => !Leader)?.ID ?? "";
  };
  const createToken = async () =>
    (await api().put<{ AccessorID: string }>("acl/token", { Description: "old" })).AccessorID;

  const writeKeys = (file: string) => {
    const keys = [{ key: "from/pods", flags: 0, value: Buffer.from("kept").toString("base64") }];
    return writeFile(file, JSON.stringify(keys));
  };

  // The cases run in this order, because the last one removes a server.
  const cases: Readonly<Record<string, Case>> = {
    [findCommand("examples/catalog-sync/README.md", "Register an external service", "curl").command]: {
      expected: /^true$/,
    },
    // While the port is open, the command that checks it gets a response.
    "curl --max-time 5 http://NODE_ADDRESS:8500/v1/status/leader": {
      placeholders: () => Promise.resolve({ NODE_ADDRESS: cluster.node("agent-1").address }),
      expected: /:8300"/,
    },
    "consul members": { expected: /^agent-3 +127\.\d+\.\d+\.23:8301 +alive +client +1\./m },
    "consul catalog services": { expected: /^consul-members$/m },
    "consul kv get -recurse -keys | wc -l": {
      before: () => api().put("kv/a/b", "c"),
      expected: /^\s*[1-9]\d*\s*$/,
    },
    "consul kv import @keys.json": {
      before: () => writeKeys(join(directory, "keys.json")),
      expected: /^Imported: from\/pods$/m,
    },
    "consul operator autopilot state": { expected: /^Healthy: +true$/m },
    "consul operator autopilot set-config -min-quorum=3": { expected: /^Configuration updated/ },
    "consul operator raft list-peers": { expected: /^server-3 .* true +3 /m },
    "consul operator raft transfer-leader -id=ID-OF-A-NEW-SERVER": {
      placeholders: async () => ({ "ID-OF-A-NEW-SERVER": await findFollowerId() }),
      expected: /Success/,
    },
    // A follower's connection to the leader can be reset (docs/contributing/assumptions/consul.md).
    "consul snapshot save before.snap": { expected: /Saved and verified snapshot/, retry: true },
    "consul snapshot inspect FILE": { placeholders: () => Promise.resolve({ FILE: "before.snap" }), expected: /KVS/ },
    "consul snapshot restore FILE": {
      placeholders: () => Promise.resolve({ FILE: "before.snap" }),
      expected: /Restored snapshot/,
      retry: true,
    },
    [findCommand(manualRestorePage, "Restore a snapshot manually", "catalog/deregister").command]: {
      placeholders: () => Promise.resolve({ $server: "server-3" }),
      expected: /^true$/,
    },
    "consul acl policy list": { expected: /^discovery:$/m },
    "consul acl policy update -id=ID -name=NEW": {
      placeholders: async () => ({ "=ID": `=${(await api().put<{ ID: string }>("acl/policy", { Name: "old" })).ID}` }),
      expected: /^Name: +NEW$/m,
    },
    "consul acl token update -accessor-id=anonymous -append-policy-name=POLICY": {
      placeholders: () => Promise.resolve({ POLICY: "NEW" }),
      expected: /^ +[0-9a-f-]+ - NEW$/m,
    },
    [findCommand("docs/operations/existing-servers.md", "Tokens", "policy create").command]: {
      expected: /^Name: +dns$/m,
    },
    "consul acl token update -accessor-id=anonymous -append-policy-name=dns": { expected: /^ +[0-9a-f-]+ - dns$/m },
    "consul acl token create -description billing -service-identity billing": {
      expected: /^SecretID: +[0-9a-f-]{36}$/m,
    },
    "consul acl token list": { expected: /^Description: +Agents \[consul-alicloud:agents\]$/m },
    "consul acl token list | grep -E '^(AccessorID|Description):'": {
      expected: /^Description: +Agents \[consul-alicloud:agents\]$/m,
    },
    "consul acl token delete -accessor-id=ID": {
      placeholders: async () => ({ "=ID": `=${await createToken()}` }),
      expected: /deleted successfully/,
    },
    "consul acl auth-method delete -name=METHOD": {
      before: () =>
        api().put("acl/auth-method", {
          Name: "METHOD",
          Type: "kubernetes",
          Config: { Host: "https://127.0.0.1:6443", CACert: cluster.caCertificate, ServiceAccountJWT: reviewerJwt },
        }),
      expected: /deleted successfully/,
    },
    "consul force-leave -prune NODE": {
      before: () => cluster.kill("agent-3"),
      placeholders: () => Promise.resolve({ NODE: "agent-3" }),
      expected: /^$/,
    },
    [findCommand("docs/operations/migration.md", "Rejected steps", "catalog/deregister").command]: {
      placeholders: () => Promise.resolve({ NODE: "agent-3" }),
      expected: /^true$/,
    },
    "ls /etc/systemd/system/consul.service.d/leave.conf && consul leave": { expected: /Graceful leave complete/ },
  };

  /** Command names that are mentioned in prose and are not meant to be pasted. */
  const mention =
    /^consul (exec|join|lock|login|maint|reload|watch|keyring -.*|kv export|services register|snapshot (save|restore)|tls .*|acl token delete)$/;

  /** Commands that the table above does not cover. */
  const coveredElsewhere = [
    // test/system/machine-rollback.test.ts
    /^systemctl /,
  ];

  /** Translates flags to their names before Consul 1.15. */
  const toLegacyFlags = (command: string) =>
    command.replace("-accessor-id", "-id").replace("-append-policy-name", "-merge-policies -policy-name");

  const shell = (script: string): Promise<string> => runInServerShell(cluster, "server-1", script, directory);

  /** Commands for a server shell. The other runbooks have their own tests, and background pages give no instructions. */
  const operatorCommands = documents
    .filter((document) => document === manualRestorePage || !/\/(runbooks|assumptions)\//.test(document))
    .flatMap(readRunbook)
    .filter(({ command }) => /(^|\| |&& )([A-Z_]+=\S+ )?(consul|curl) /.test(command))
    .filter(({ command }) => !mention.test(command));

  /** They have a test of their own, because they only work together. */
  const revocation = operatorCommands.filter(({ heading }) => heading === "Revoke a stack's tokens");

  const documentedCommands = new Set(
    operatorCommands
      .filter((each) => !revocation.includes(each))
      .map(({ command }) => command)
      .filter((command) => !coveredElsewhere.some((pattern) => pattern.test(command))),
  );

  it("get the management token from their own section, unless they are anonymous lookups", async () => {
    const anonymous = /^consul (members|catalog services)$|\/status\/leader$/;
    const privileged = operatorCommands.filter(({ command }) => !anonymous.test(command));
    ok(privileged.length > 0);
    deepEqual(
      privileged.filter(({ tokenSetup }) => tokenSetup === ""),
      [],
    );

    for (const tokenSetup of new Set(privileged.map((each) => each.tokenSetup))) {
      match(await shell(toScript({ tokenSetup, command: "consul acl token read -self" })), /global-management/);
    }
  });

  it("pass no token as an argument", () => {
    const tokenArgument = /(-H|--header) ["']?(X-Consul-Token|Authorization)| -(peering-)?token[= ]|[?&]token=/;
    const commands = documents.flatMap(readRunbook);

    ok(commands.length > 0);
    deepEqual(
      commands.filter(({ command }) => tokenArgument.test(command)),
      [],
    );
  });

  it("include an export from an old pod that passes the token through kubectl", async () => {
    await api().put("kv/exported", "value");
    // Like kubectl, this forwards standard input but not the environment.
    const kubectl = `kubectl() {
      while [ "$1" != -- ]; do shift; done
      shift
      env -i PATH="$PWD:$PATH" CONSUL_HTTP_ADDR=${api().address} "$@"
    }`;
    const script = toScript(findCommand("docs/operations/migration.md", "From pods in Kubernetes", "kv export"));

    match(await shell(`ln -s "$CONSUL_BIN" consul\n${kubectl}\n${script}\ncat keys.json`), /"key": "exported"/);
  });

  it("revoke the ACL objects of one owner on existing servers, and no others", async () => {
    const stacks = ["gone (agents)", "gone", "kept"].map((stack) => ({ project: "consul", stack }));
    const secrets = stacks.map(() => [randomUUID(), randomUUID()]);

    for (const [index, stack] of stacks.entries()) {
      const grant = { name: "agents", rules: ['node_prefix "" { policy = "read" }'], secrets: secrets[index] ?? [] };
      for (const { file, content } of buildGrantObjects(stack, [grant])) {
        await api().put(`acl/${file.split(".")[0]}`, JSON.parse(content) as object);
      }
      await api().put("acl/auth-method", {
        Name: `method-${index}`,
        Type: "kubernetes",
        Description: appendOwner("logins", getGrantOwner(stack)),
        Config: { Host: "https://127.0.0.1:6443", CACert: cluster.caCertificate, ServiceAccountJWT: reviewerJwt },
      });
    }

    // xargs cannot run a shell function.
    const setUp = `mkdir -p bin; ln -sf "$CONSUL_BIN" bin/consul; export PATH="$PWD/bin:$PATH" CONSUL_HTTP_ADDR=${api().address}`;
    const [listScript = "", ...revokeScripts] = revocation.map((command) => `${setUp}\n${toScript(command)}`);
    const lines = (await shell(listScript)).split("\n").filter((line) => line.includes(", stack gone"));
    for (const owner of lines.map((line) => line.slice(-17, -1))) {
      for (const script of revokeScripts.map((each) => each.replace("OWNER", owner))) {
        match(await shell(supportsLeadershipTransfer(testedVersion) ? script : toLegacyFlags(script)), /deleted/);
      }
    }

    const accepted: string[] = [];
    for (const token of secrets.flat()) {
      if (await isTokenValid(cluster, token)) accepted.push(token);
    }
    deepEqual(
      {
        accepted,
        methods: (await api().get<{ Name: string }[]>("acl/auth-methods")).map(({ Name }) => Name),
        policies: (await shell(listScript)).match(/stack (gone|kept)/g),
      },
      { accepted: secrets.at(-1), methods: ["method-2"], policies: ["stack kept"] },
    );
  });

  it("match the test cases exactly", () => {
    const [documented, tested] = [[...documentedCommands].sort().join("\n"), Object.keys(cases).sort().join("\n")];
    ok(documented === tested, `documented:\n${documented}\n\ntested:\n${tested}`);
  });

  for (const [command, { before: prepare, placeholders, expected, retry }] of Object.entries(cases)) {
    it(command, async function () {
      if (command.includes("transfer-leader") && !supportsLeadershipTransfer(testedVersion)) {
        console.error(`skipped: Consul ${testedVersion} does not support leadership transfer`);
        this.skip();
      }
      await waitUntilHealthy(cluster, 0);
      await prepare?.();

      const replaced = Object.entries((await placeholders?.()) ?? {}).reduce(
        (text, [from, to]) => text.replace(from, to),
        command,
      );
      // If any page prints the command without a token, the empty setup sorts first.
      const [tokenSetup = ""] = operatorCommands
        .filter((each) => each.command === command)
        .map((each) => each.tokenSetup)
        .sort();
      const script = toScript({
        tokenSetup,
        command: supportsLeadershipTransfer(testedVersion) ? replaced : toLegacyFlags(replaced),
      });

      const check = async () => {
        const output = await shell(script);
        ok(expected.test(output), `${replaced} printed:\n${output}`);
      };
      await (retry ? eventually(`${replaced} fails`, check) : check());
    });
  }
});
