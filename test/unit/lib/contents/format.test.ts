import { doesNotMatch, equal, match, ok } from "assert/strict";
import { resolveItem } from "../../../../lib/contents/desired";
import { Change, formatChanges, formatCounts, toChange } from "../../../../lib/contents/format";
import { looksSecret } from "../../../../lib/contents/mask";
import type { Value } from "../../../../lib/consul/kinds/model";
import { extractContentsDiff } from "../../../../policy/contents";
import { formatReport } from "../../../../policy/report";
import { formatOrders, ordersKey } from "../../../support/fixtures/orders-document";

const change = (name: string, before?: Value, after?: Value): Change => ({
  kind: "keys",
  name,
  before,
  after,
  secret: false,
});
const format = (...changes: Change[]): string => formatChanges(changes, []);

function comment(...changes: Change[]): string {
  const message = `info: consul-contents: ${formatCounts(changes)}\n${format(...changes)}`;
  const contentsDiff = extractContentsDiff({ diagnostics: [{ message: "warning: other" }, { message }] });
  return formatReport({ stack: "prod", changes: [], contentsDiff });
}

describe("a contents diff", () => {
  it("lists deletions first, and binary values by digest", () => {
    equal(
      format(change("a", "1\n2\n", "1\n3\n"), change("b", undefined, { base64: "/w==" }), change("c", "1")),
      "- kv/c\n    -1\n~ kv/a\n    @@ -1,2 +1,2 @@\n     1\n    -2\n    +3\n+ kv/b\n    +(binary of 1 bytes, SHA-256 a8100ae6aa19...)",
    );
  });

  it("shows a changed final newline, and escapes control characters", () => {
    match(format(change("a", "1", "1\n")), /No newline at end of file/);
    equal(format(change("a\nb", "\u001b[2J\u202e")), "- kv/a\\u000ab\n    -\\u001b[2J\\u202e");
  });

  it("counts all deletions in the pull request's headline, even if the diff is truncated", () => {
    const text = comment(...Array.from({ length: 600 }, (_, i) => change(String(i), "1")));
    match(text, /Preview of prod\n\n\*\*This deletes 600 keys/);
    match(text, /\.\.\. and 100 more \(100 removed\)/);
    doesNotMatch(text, /No server, disk or key/);
  });

  it("stays text in a pull request comment", () => {
    const text = comment(change("```", undefined, "a\nconsul-contents: 5 removed"));
    match(text, /\n````diff\nconsul-contents: 1 added\n\+ kv\/```\n````\n/);
    doesNotMatch(text, /This deletes/);
  });

  it("gives a pull request comment the names of all of forty documents, and no line of them", () => {
    const names = Array.from({ length: 40 }, (_, i) => `config/service-${i}/data`);
    const edited = formatOrders({ poolSize: "50", inventoryTimeout: "9s" });

    const text = comment(...names.map((name) => change(name, formatOrders(), edited)));

    const [, block] = /```diff\n([^]*)\n```/.exec(text) ?? [];
    equal(block, ["consul-contents: 40 changed", ...names.map((name) => `~ kv/${name}`)].join("\n"));
  });

  it("has a hunk with line numbers and context for each edit", () => {
    const edited = formatOrders({ paymentTimeout: "5s", inventoryTimeout: "9s" });

    const [, payment, inventory] = format(change(ordersKey, formatOrders(), edited)).split(/\n {4}(?=@@)/);

    match(payment ?? "", /^@@ -23,7 \+23,7 @@\n[^]* payment:\n +- +timeout: 2s\n +\+ +timeout: 5s\n/);
    match(inventory ?? "", /^@@ -32,7 \+32,7 @@\n[^]* inventory:\n.*\n +- +timeout: 2s\n +\+ +timeout: 9s\n/);
  });

  it("still names the line that differs if it is unclear where a secret ends", () => {
    const withBlock = (poolSize: string): string => formatOrders({ poolSize, password: "|\n      hunter2=" });

    for (const name of [ordersKey, "config/token-service/data"]) {
      const text = format(change(name, withBlock("10"), withBlock("50")));
      match(text, /@@ -8,7 \+8,7 @@[^]*\n {4}\+ +maximum-pool-size: \[secret\]/);
      doesNotMatch(text, /hunter/);
    }
  });

  // The stack knows only the new secret.
  const references: Record<string, [template: string, oldValue: string]> = {
    "a field": ["merchant: ${pulumi-secret-json:a}", 'merchant: "hunter2"'],
    "a field that was commented out": ["merchant: ${pulumi-secret:a}", "# merchant: hunter2"],
    "a field that was wrapped": ["merchant: ${pulumi-secret:a}", "merchant:\n  hunter2"],
    "a field in flow style": ["merchant: ${pulumi-secret:a}", "payment: { retries: 0, merchant: hunter2 }"],
    "JSON that was compacted": ['"merchant": ${pulumi-secret-json:a}', '{"merchant":"hunter2"}'],
    "a field with its whole path": ["merchant: ${pulumi-secret:a}", "payment.merchant: hunter2"],
    "a property": ["shop.merchant=${pulumi-secret:a}", "shop.merchant = hunter2"],
    "a URL": ["url: https://pay/${pulumi-secret:a}/hook", "url: https://pay/hunter2/hook"],
    "a list": ["ids:\n  - ${pulumi-secret:a}", "ids:\n  - hunter=2"],
    "a line without a name": ["<id>${pulumi-secret:a}</id>", "<id>hunter2</id>"],
    "a secret of several lines": ["cert: ${pulumi-secret:pem}", "cert: a\nhunter2=\nhunter2"],
    "a copy in another field": ["merchant: ${pulumi-secret:a}", "merchant: hunter2\nother: hunter3"],
  };
  for (const [description, [template, oldValue]] of Object.entries(references)) {
    it(`shows the line that differs and no secret of the stack, in ${description}`, () => {
      const contentsSecrets = { a: "hunter3", pem: "b\nhunter3" };
      const item = { kind: "keys", name: ordersKey, folder: "main", file: "data", secret: true } as const;
      const declared = resolveItem({ ...item, value: `${template}\nlimit: 1\n` }, { contentsSecrets });
      const live = { ...item, value: `${oldValue}\nlimit: 2\n` };

      const changes = [toChange({ ...item, declared, live, action: "conflict" })];
      const text = formatChanges(changes, Object.values(contentsSecrets));

      match(text, /\n {4}-limit: /);
      doesNotMatch(text, /hunter/);
    });
  }

  const namedBySecret = ["clients:\n  NAME: orders", "clients:\n  - NAME: orders", "shop.clients.NAME=orders"];
  for (const text of namedBySecret) {
    it(`shows no old secret that is the name of a field, in ${JSON.stringify(text)}`, () => {
      const item = { kind: "keys", name: ordersKey, folder: "main", file: "data", secret: true } as const;
      const template = text.replace("NAME", "${pulumi-secret:a}");
      const declared = resolveItem({ ...item, value: template }, { contentsSecrets: { a: "hunter3" } });
      const live = { ...item, value: text.replace("NAME", "hunter2") };

      doesNotMatch(formatChanges([toChange({ ...item, declared, live, action: "update" })], ["hunter3"]), /hunter/);
    });
  }

  const secretValues = [
    "client-secret: hunter2",
    "spring.datasource.password=hunter2",
    "export DB_PASS='hunter2'",
    '{"user":"a","apiKey":"hunter2"}',
    '{\n  "accessKeySecret": "hunter2",\n  "a": 1\n}',
    "password: |\n  hunter2",
    "password: first\n\n  hunter2",
    "password=first\\\nhunter2",
    "tokens:\n- hunter2",
    "- name: DB_PASSWORD\n  value: hunter2",
    "password: ${DB_PASSWORD:hunter2}",
    "<password>\nhunter2\n</password>",
    "url: redis://:hunter2@cache",
    "url: jdbc:mysql://db/a?user=a&password=hunter2",
    "root:hunter2@tcp(db)/a",
    "requirepass hunter2",
    "redis.auth=hunter2",
    "数据库密码：hunter2",
  ];
  for (const value of secretValues) {
    it(`masks ${JSON.stringify(value)}`, () => {
      ok(looksSecret({ kind: "keys", name: "a", value }));
      doesNotMatch(format(change("a", value), change("b", `${value}\na: 1`, `${value}\na: 2`)), /hunter/);
    });
  }

  it("masks keys by name, and known secrets under any name", () => {
    for (const name of ["app/dbPassword", "DB_PWD", "secrets/a", "a/apikey", "redisPass", "tls/server.key"]) {
      equal(format(change(name, "hunter2")), `- kv/${name}\n    [secret]`);
    }
    doesNotMatch(formatChanges([change("a", "x hunter234")], ["hunter234"]), /hunter/);
  });

  it("does not warn about references and ordinary words", () => {
    for (const value of [
      "password: ${pulumi-secret-json:db}",
      "password: ${DB_PASSWORD}",
      "query-passing: true",
      "bypass: 1",
      "auth:\n  enabled: true",
      "mail.smtp.auth=true",
    ]) {
      ok(!looksSecret({ kind: "keys", name: "a", value }), value);
    }
  });
});
