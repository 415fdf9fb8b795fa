import { equal, match } from "assert/strict";
import fc from "fast-check";
import { gzipSync } from "zlib";
import { lintItem } from "../../../../lib/contents/folder/lint";
import { Item, toKeyValue } from "../../../../lib/consul/kinds/model";
import { runtimeStateReason } from "../../../../lib/contents/runtime-state";

function key(name: string, value: string | Buffer): Item {
  return { kind: "keys", name, value: toKeyValue(Buffer.from(value)) };
}

describe("runtimeStateReason", () => {
  const resources = Array.from({ length: 50_000 }, (_, id) => ({ id, password: "hunter2" }));
  const state = JSON.stringify({ version: 4, terraform_version: "1.5.7", serial: 1, lineage: "a", resources });
  const hash = "0123456789abcdef".repeat(2);
  const chunkName = `infra/db-env:prod/tfstate.${hash}/1`;

  const forms = {
    "as JSON": key("infra/db", state),
    "with gzip": key("infra/db", gzipSync(state)),
    "as a list of chunks": key("infra/db", JSON.stringify({ chunks: [chunkName], "current-hash": hash })),
    "as a later chunk": key(chunkName, state.slice(1000, 2000)),
    "as a later chunk with gzip": key(chunkName, gzipSync(state).subarray(1000)),
  };
  for (const [form, item] of Object.entries(forms)) {
    it(`recognizes Terraform state ${form}, and warns if a folder already has it`, () => {
      equal(runtimeStateReason(item), "Terraform state");
      match(lintItem({ ...item, file: "kv/state" }).join(), /kv\/state: is Terraform state/);
    });
  }

  it("accepts other compressed values, even if they are corrupt", async () => {
    const property = fc.property(fc.uint8Array(), (bytes) => {
      equal(runtimeStateReason(key("a", gzipSync(bytes))), undefined);
      equal(runtimeStateReason(key("a", Buffer.concat([gzipSync("").subarray(0, 10), bytes]))), undefined);
    });
    await fc.assert(property, { seed: 1 });
  });
});
