import { deepEqual } from "assert/strict";
import { spawnSync } from "child_process";
import { createHash } from "crypto";
import { existsSync, readFileSync } from "fs";
import { dirname, join } from "path";
import { readApiScript } from "../../../../../lib/consul/scripts";
import { withFakeCommands } from "../../../../support/fakes/commands";

// keyring.sh against a fake curl. For a real cluster, see test/local/gossip.test.ts.

/** Returns the next response for each GET and repeats the last. An empty response simulates a timeout (exit 28). */
const curl = `#!/bin/sh
for word in "$@"; do
  case $previous in -X) method=$word ;; --max-time) seconds=$word ;; esac
  previous=$word
done
case $word in */status/leader) [ -z "$FROZEN" ] || exit 28; printf '"%s" 200' "$LEADER" && exit 0 ;; esac
echo "$method" >>"$FAKE_DIR/requests"
[ "$method" = GET ] || { printf ' 200' && exit 0; }
[ "$seconds" -ge "\${SLOW:-0}" ] || exit 28
response=$(head -n 1 "$FAKE_DIR/responses")
[ "$(wc -l <"$FAKE_DIR/responses")" = 1 ] || sed -i 1d "$FAKE_DIR/responses"
[ -n "$response" ] || { echo "curl: (28) simulated timeout" >&2 && exit 28; }
printf '%s' "$response"
`;

const response = (Keys: object, PrimaryKeys: object) =>
  `${JSON.stringify([{ WAN: false, Datacenter: "dc", Segment: "", Keys, PrimaryKeys, NumNodes: 3 }])} 200`;
/** Consul's response if some members did not reply. */
const incomplete = "2/3 nodes reported success 500";
const unreachable = "";

/** Runs the script. `changes` lists the methods of its requests other than GET. */
function run(responses: readonly string[], args: (directory: string) => readonly string[], environment = {}) {
  return withFakeCommands({ curl, sleep: "#!/bin/sh\n" }, ({ directory, environment: baseEnvironment, file }) => {
    file("responses", responses.map((line) => `${line}\n`).join(""));
    const { status, stderr } = spawnSync(
      "sh",
      [file("keyring.sh", readApiScript("remote/consul/keyring.sh")), ...args(dirname(file("keyring", '["new"]')))],
      {
        encoding: "utf8",
        env: {
          ...baseEnvironment,
          KEYRING_DEADLINE: "20",
          KEYRING_PATIENCE: "1",
          LEADER: "10.0.0.1:8300",
          ...environment,
        },
      },
    );
    const requests = existsSync(join(directory, "requests"))
      ? readFileSync(join(directory, "requests"), "utf8").trim().split("\n")
      : [];
    return { status, stderr, changes: requests.filter((method) => method !== "GET") };
  });
}

describe("keyring.sh", () => {
  const digest = createHash("sha256").update("new").digest("hex");
  const only = () => ["only", digest];
  const use = (directory: string) => ["use", directory];
  const both = response({ old: 3, new: 3 }, { new: 3 });
  const gone = response({ new: 3 }, { new: 3 });

  it("removes an old key, and verifies that it is gone", () => {
    const { status, changes } = run([both, both, gone], only);
    deepEqual([status, changes], [0, ["DELETE"]]);
  });

  for (const [what, failure] of [
    ["some members did not reply", incomplete],
    ["the request timed out", unreachable],
  ] as const) {
    it(`does not consider a key removed if ${what}`, () => {
      const left = response({ old: 1, new: 3 }, { new: 3 });
      const { status, changes } = run([both, both, failure, left, gone], only);
      deepEqual([status, changes], [0, ["DELETE", "DELETE"]]);
    });
  }

  it("fails early on an unresponsive server, so that another can be tried", () => {
    const { status, stderr, changes } = run([unreachable], only, { FROZEN: "yes" });
    deepEqual([status, stderr, changes], [1, "keyring: Consul does not answer\n", []]);
  });

  it("fails early on a server without a leader, which may be partitioned and see only itself", () => {
    const alone = JSON.stringify([{ WAN: false, Keys: { new: 1 }, PrimaryKeys: { new: 1 }, NumNodes: 1 }]);
    const { status, stderr, changes } = run([`${alone} 200`], only, { LEADER: "" });
    deepEqual([status, stderr, changes], [1, "keyring: this server sees no leader\n", []]);
  });

  it("waits long enough for 1,000 members to respond", () => {
    const { status, changes } = run([gone], use, { SLOW: "13" });
    deepEqual([status, changes], [0, []]);
  });
});
