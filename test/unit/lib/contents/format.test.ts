import { doesNotMatch, equal, match, ok } from "assert/strict";
import { Change, formatChanges, formatCounts } from "../../../../lib/contents/format";
import { looksSecret } from "../../../../lib/contents/mask";
import type { Value } from "../../../../lib/consul/kinds/model";
import { extractContentsDiff } from "../../../../policy/contents";
import { formatReport } from "../../../../policy/report";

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
      "- kv/c\n    -1\n~ kv/a\n     1\n    -2\n    +3\n+ kv/b\n    +(binary of 1 bytes, SHA-256 a8100ae6aa19...)",
    );
  });

  it("shows a changed final newline, and escapes control characters", () => {
    match(format(change("a", "1", "1\n")), /No newline at end of file/);
    equal(format(change("a\nb", "\u001b[2J\u202e")), "- kv/a\\u000ab\n    -\\u001b[2J\\u202e");
  });

  it("counts all deletions in the pull request's headline, even if the diff is truncated", () => {
    const text = comment(...Array.from({ length: 300 }, (_, i) => change(String(i), "1")));
    match(text, /Preview of prod\n\n\*\*This deletes 300 keys/);
    match(text, /\.\.\. and 200 more \(200 removed\)/);
    doesNotMatch(text, /No server, disk or key/);
  });

  it("stays text in a pull request comment", () => {
    const text = comment(change("a", undefined, "```\nconsul-contents: 5 removed"));
    match(text, /\n````diff\nconsul-contents: 1 added\n\+ kv\/a\n\+```\n/);
    doesNotMatch(text, /This deletes/);
  });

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
