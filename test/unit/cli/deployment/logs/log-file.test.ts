import { deepEqual } from "assert/strict";
import { appendFileSync, writeFileSync } from "fs";
import { join } from "path";
import { createLogFileReader } from "../../../../../cli/deployment/logs/log-file";
import { useTempDir } from "../../../../support/runner/temp-dir";

describe("reading a local log", () => {
  const directory = useTempDir();
  const file = join(directory, "consul.log");

  it("selects by time, waits for whole lines, and starts over after truncation", async () => {
    const recent = ["2027-06-01T10:31:00.000+0800 new", "  trace", '{"@timestamp":"2027-06-01T02:32:00.123456Z"}'];
    writeFileSync(file, `==> banner\n2027-06-01T10:29:00.000+0800 old\n${recent.join("\n")}\nhal`);
    const read = createLogFileReader(file, { lines: 100, since: new Date("2027-06-01T02:30:00Z") });
    const readMessages = async () => (await read()).map(({ message }) => message);

    deepEqual(await readMessages(), recent);
    deepEqual(await readMessages(), []);

    appendFileSync(file, "f ü\r\n");
    deepEqual(await readMessages(), ["half ü"]);

    writeFileSync(file, "again\n");
    deepEqual(await readMessages(), ["again"]);
  });
});
