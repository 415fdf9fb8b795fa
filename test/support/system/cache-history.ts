/** Generates histories of requests and faults for cache-differential.ts. */
import fc from "fast-check";

export interface Operation {
  readonly kind: "lookup" | "read" | "write" | "registration";
  readonly method: string;
  /** In the path and the body, NAME stands for the key or the service, and SESSION0 and SESSION1 for two sessions. */
  readonly path: string;
  readonly body?: string;
}

/** What one client does with its own key, lock or service: before, during and after a fault. */
export type Script = Readonly<Record<"before" | "during" | "after", readonly Operation[]>>;

interface Round<Fault> {
  readonly fault: Fault;
  readonly scripts: readonly Script[];
}

const get = (kind: Operation["kind"], path: string): Operation => ({ kind, method: "GET", path });
const put = (path: string, body = ""): Operation => ({ kind: "write", method: "PUT", path, body });
const remove = (path: string): Operation => ({ kind: "write", method: "DELETE", path });

function buildScript(reads: readonly Operation[], listWrites: (value: number) => Operation[]): fc.Arbitrary<Script> {
  const read = fc.constantFrom(...reads);
  const write = fc.integer({ min: 1, max: 9999 }).chain((value) => fc.constantFrom(...listWrites(value)));
  const any = fc.oneof(read, write);

  return fc.record({
    before: fc.tuple(write, read, any, any),
    during: fc.tuple(any, any, any),
    after: fc.tuple(read, any, read),
  });
}

const key = "config/NAME/key";
const keyScript = buildScript([get("lookup", `kv/${key}`), get("lookup", "kv/config/NAME/?recurse")], (value) => [
  put(`kv/${key}`, String(value)),
  put(`kv/${key}?cas=0`, String(value)),
  put("txn", JSON.stringify([{ KV: { Verb: "set", Key: key, Value: btoa(String(value)) } }])),
  remove(`kv/${key}`),
  remove("kv/config/NAME/?recurse"),
]);

const lockScript = fc
  .constantFrom("locks", "config")
  .chain((prefix) =>
    buildScript([get("read", `kv/${prefix}/NAME/lock?consistent&index=1&wait=1s`)], (value) => [
      put(`kv/${prefix}/NAME/lock?acquire=SESSION${value % 2}`),
      put(`kv/${prefix}/NAME/lock?release=SESSION${value % 2}`),
      put(`session/renew/SESSION${value % 2}`),
    ]),
  );

const serviceScript = buildScript([get("read", "agent/service/NAME")], (Port) => [
  { ...put("agent/service/register", JSON.stringify({ Name: "NAME", Port })), kind: "registration" },
  put("agent/service/deregister/NAME"),
]);

/** Each fault occurs once before any is repeated. */
export async function generateHistory<Fault>(
  seed: number,
  faults: Fault[],
  repetitions: number,
): Promise<Round<Fault>[]> {
  const clients = fc.tuple(
    ...Array.from({ length: 6 }, () => keyScript),
    lockScript,
    lockScript,
    serviceScript,
    serviceScript,
  );
  const rounds = fc
    .shuffledSubarray(faults, { minLength: faults.length })
    .chain((order) => fc.tuple(...order.map((fault) => clients.map((scripts) => ({ fault, scripts })))));

  return (await fc.sample<Round<Fault>[]>(rounds, { seed, numRuns: repetitions, plugins: [fc.unbiased()] })).flat();
}
