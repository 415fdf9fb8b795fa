import { deepEqual, equal, match, ok } from "assert/strict";
import { readdirSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { createSnapshotCommand } from "../../cli/commands/snapshot/command";
import type { Difference } from "../../lib/restore/differences";
import { parseSnapshotTime } from "../../lib/snapshots/files";
import { runCommand } from "../support/cli/run-command";
import { Token, useSnapshotCluster } from "../support/local/snapshot-cluster";
import { useTempDir } from "../support/runner/temp-dir";

describe("snapshot diff", function () {
  this.timeout("10m");
  const consul = useSnapshotCluster({ servers: 1 });
  const { cluster } = consul;
  const directory = useTempDir();
  const files = [join(directory, "before.snap"), join(directory, "after.snap")] as const;
  const stack = ["--stack", "local", ...cluster.cliOptions];
  const secrets = ["secret-value"];
  const ids = { before: "", after: "" };
  let expected: string[] = [];

  async function run(...args: string[]): Promise<{ code: number; output: string }> {
    let output = "";
    const write = (text: string) => void (output += text);
    const code = await runCommand(createSnapshotCommand(), ["diff", ...args], write, write);

    for (const secret of [cluster.managementToken, ...secrets]) ok(!output.includes(secret), output);
    deepEqual(
      readdirSync(tmpdir()).filter((name) => name.startsWith(`consul-alicloud-snapshot-${process.pid}-`)),
      [],
    );
    return { code, output };
  }

  async function listDifferences(...args: string[]): Promise<string[]> {
    const { code, output } = await run(...args, "--json");
    equal(code, 0, output);
    return (JSON.parse(output) as { differences: Difference[] }).differences.map((each) =>
      Object.values(each).join(" "),
    );
  }

  const register = (Node: string, Service: string, Port = 80) =>
    consul.put("catalog/register", { Node, Address: "192.0.2.1", Service: { Service, Port } });
  const setProtocol = (Name: string, Protocol: string) =>
    consul.put("config", { Kind: "service-defaults", Name, Protocol });
  const createQuery = (fields: object) =>
    consul.call<{ ID: string }>("POST", "query", { ...fields, Service: { Service: "db" } });

  async function createToken(description: string, fields = {}): Promise<Token> {
    const token = await consul.createToken(description, fields);
    secrets.push(token.SecretID);
    return token;
  }

  before(async () => {
    const manyKeys = Array.from({ length: 12 }, (_, i) => `removed/${i + 10}`);
    for (const key of ["changed", "flags", "rewritten", ...manyKeys]) await consul.put(`kv/${key}`, "secret-value");
    for (const name of ["changed", "removed", "same"]) await setProtocol(name, "http");
    for (const name of ["changed", "removed", "same"]) await register(name, `${name}-service`);
    const query = await createQuery({ Name: "changed" });
    const policy = await consul.put<{ ID: string }>("acl/policy", { Name: "changed", Rules: 'operator = "read"' });
    const [edited, revoked] = [await createToken("edited"), await createToken("orders")];
    ids.before = await consul.save();
    await consul.save(files[0]);

    await consul.put("kv/changed", "secret-value 2");
    await consul.put("kv/flags?flags=1", "secret-value");
    await consul.put("kv/rewritten", "secret-value");
    await consul.request("DELETE", "kv/removed/?recurse");
    const Session = await consul.lock("lock", "secret-value");
    await consul.put("txn", [{ KV: { Verb: "set", Key: "two\nlines" } }]);
    for (const name of ["added", "changed"]) await setProtocol(name, "grpc");
    await consul.request("DELETE", "config/service-defaults/removed");
    await register("changed", "changed-service", 81);
    await consul.put("catalog/deregister", { Node: "removed" });
    await consul.put("session/create", { Node: "same", Checks: [], NodeChecks: [] });
    await consul.put("acl/role", { Name: "added" });
    await consul.put(`acl/policy/${policy.ID}`, { Name: "changed", Rules: 'operator = "write"' });
    await consul.put(`acl/token/${edited.AccessorID}`, { Description: "edited", Policies: [{ Name: "changed" }] });
    await consul.request("DELETE", `acl/token/${revoked.AccessorID}`);
    const rotated = await createToken("orders");
    await consul.put(`query/${query.ID}`, { Name: "changed", Token: rotated.SecretID, Service: { Service: "db" } });
    secrets.push((await createQuery({ Session })).ID);
    ids.after = await consul.save();
    await consul.save(files[1]);

    expected = [
      ...["changed key changed", "changed key flags", "added key lock", "added key two\nlines"],
      ...manyKeys.map((key) => `removed key ${key}`),
      ...["added", "changed", "removed"].map((name) => `${name} config-entry service-defaults/${name}`),
      "changed prepared-query changed",
      ...["changed external-node changed", "removed external-node removed", "removed service removed-service"],
      ...["changed policy changed", "added role added", `changed token edited (${edited.AccessorID})`],
      ...[`removed token orders (${revoked.AccessorID})`, `added token orders (${rotated.AccessorID})`],
    ].sort();
  });

  it("names every key and object that has changed in the cluster", async () => {
    deepEqual((await listDifferences(ids.before, ...stack)).sort(), expected);
  });

  it("finds nothing since the latest snapshot", async () => {
    deepEqual(await run("latest", ...stack), { code: 0, output: `0 differences from ${ids.after} to now.\n` });
  });

  it("starts at the last snapshot before --since", async () => {
    const since = parseSnapshotTime(ids.before)?.toISOString() ?? "";

    deepEqual((await listDifferences("--since", since, ...stack)).sort(), expected);
  });

  it("compares two files without a stack", async () => {
    // Otherwise the command would download Consul.
    process.env.CONSUL_BIN ??= cluster.consul;

    deepEqual((await listDifferences(...files)).sort(), expected);
  });

  it("rejects an unknown snapshot", async () => {
    const { code, output } = await run(ids.before, "19990101", ...stack);

    match(output, /19990101 is neither a file nor the ID of a snapshot/);
    equal(code, 2);
  });

  it("compares two snapshots without quorum, with a line for each difference", async () => {
    await cluster.kill("server-1");

    const lines = (await run(ids.before, ids.after, ...stack)).output.trimEnd().split("\n");

    equal(lines.pop(), `${expected.length} differences from ${ids.before} to ${ids.after}.`);
    deepEqual(lines.map((line) => line.replace(/ +/g, " ").replace("\\u000a", "\n")).sort(), expected);
  });
});
