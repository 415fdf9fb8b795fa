import { equal, match } from "assert/strict";
import { runCli } from "../../../../../cli/framework/command";
import { createProgram, subcommands } from "../../../../../cli/main";

/** Each command line ends with a usage error before any stack is opened. */
function itReports(cases: Readonly<Record<string, RegExp>>): void {
  for (const [line, expected] of Object.entries(cases)) {
    it(line, async () => {
      let output = "";
      const write = (text: string) => void (output += text);

      equal(
        await runCli(createProgram(), subcommands, ["snapshot", ...line.split(" ")], { write, writeError: write }),
        2,
      );
      match(output, expected);
    });
  }
}

describe("the command line of snapshot", function () {
  this.timeout("1m");

  describe("accepts options before the action", () =>
    itReports({
      "--json --from ./missing.snap verify": /"error":".\/missing.snap does not exist"/,
    }));

  describe("rejects", () =>
    itReports({
      "save --dry-run": /--dry-run applies only to/,
      "verify ./missing.snap --dry-run": /--dry-run applies only to restore, accept-loss/,
      "list --yes": /--yes applies only to restore, accept-loss/,
      "list --from ./missing.snap": /list --from needs a bucket/,
      download: /download needs --output FILE/,
      "save --stale": /--stale applies only to save FILE/,
      "save --output a.snap": /--output applies only to download/,
      "save prod": /prod is a stack.* save --stack prod`\. For a file of that name, write \.\/prod$/m,
      "save prod --stale": /prod is a stack/,
      "download prod --output a.snap": /download --output FILE --stack prod`/,
      "restore prod --yes": /restore SNAPSHOT --stack prod`/,
      "verify prod": /verify --stack prod`/,
      "list prod --stack dev": /two stacks given/,
      "accept-loss prod --stack dev": /two stacks given/,
      restore: /restore needs an ID/,
      "restore latest --from ./a.snap": /name the stack to restore into/,
      "restore latest --kv-prefix a/ --full-state": /cannot be combined/,
      "restore latest --only-missing": /needs --kv-prefix/,
      "get prod config/a": /get SNAPSHOT KEY --stack prod`/,
      "get latest": /get needs SNAPSHOT KEY, or --history KEY/,
      "get prod --history config/a": /--history takes no snapshot/,
      "get --history config/a --keys": /cannot be used with/,
      "get --history config/a --from ./a.snap": /--history needs --from oss:/,
      "get latest config/a --since 2d": /--since applies only with --history/,
      diff: /diff needs either SNAPSHOT or --since/,
      "diff latest --since 2h": /diff needs either SNAPSHOT or --since/,
      "diff prod": /diff SNAPSHOT --stack prod`/,
      "diff ./missing.snap ./other.snap": /missing.snap does not exist/,
      "restore latest --with-user-tokens": /only to restore --from/,
      "verify --from-region cn-shanghai": /only with --from/,
      "verify --backups prod": /--backups takes no snapshot/,
      "verify --backups --stack prod-agents": /takes no scheduled snapshots/,
      "verify --replica-endpoint http://127.0.0.1:1": /only with --backups/,
    }));
});
