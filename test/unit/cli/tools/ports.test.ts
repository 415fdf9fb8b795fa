import { equal, ok } from "assert/strict";
import { once } from "events";
import { createServer } from "net";
import { reservePorts } from "../../../../cli/tools/ports";
import { useCleanupsPerTest } from "../../../support/runner/cleanup";

describe("reservePorts", () => {
  const defer = useCleanupsPerTest();

  async function reserve(): Promise<readonly number[]> {
    const { ports, release } = await reservePorts();
    defer(release);
    return ports;
  }

  it("gives each caller its own ports, which are not ephemeral", async () => {
    const concurrent = await Promise.all(Array.from({ length: 10 }, reserve));
    const ports = [...concurrent.flat(), ...(await reserve())];

    equal(new Set(ports).size, 33);
    ok(Math.max(...ports) < 32_768);
  });

  it("skips a port on which another program listens", async () => {
    const { ports, release } = await reservePorts();
    const other = createServer().listen(ports[1], "127.0.0.1");
    defer(() => other.close());
    await once(other, "listening");
    await release();

    ok(!(await reserve()).includes(ports[1]));
  });
});
