import { deepEqual, rejects } from "assert/strict";
import { PassThrough, Readable } from "stream";
import { readInput } from "../../../../../cli/commands/exec/input";

describe("the input of exec", () => {
  const read = (args: string[], options = {}, stdin: Readable = new PassThrough()) =>
    readInput(args, options, stdin, { name: "prod", directory: undefined });

  it("is empty if an @ argument names no local file", async () => {
    deepEqual(await read(["kv", "put", "a", "@no/such/file"]), { stdin: Buffer.alloc(0), files: new Map() });
  });

  it("rejects files that cannot be copied", async () => {
    await rejects(read(["kv", "import", `@${__filename}`]), /is outside the current directory/);
    await rejects(read(["members"], { file: ["no-such-file"] }), /--file no-such-file: no such file/);
  });

  it("rejects a snapshot that would stay on the server", async () => {
    for (const path of ["/tmp/a.snap", "a/../../b.snap"]) {
      await rejects(read(["snapshot", "save", path]), /would be a file on the server.* save \S+ --stack prod$/);
    }
  });

  it("stops reading at the size limit", async () => {
    const endless = new Readable({ read: () => endless.push(Buffer.alloc(1 << 20)) });
    await rejects(read(["members"], { stdin: true }, endless), /larger than 64 MiB.* restore FILE --stack prod$/);
  });
});
