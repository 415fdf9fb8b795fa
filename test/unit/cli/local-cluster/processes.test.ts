import { equal, match, notEqual, ok, rejects } from "assert/strict";
import { spawn } from "child_process";
import { createSocket } from "dgram";
import { once } from "events";
import { createServer } from "net";
import { getProcessIdentity } from "../../../../lib/util/process-identity";
import { assertPortsAvailable } from "../../../../cli/local-cluster/processes";
import { ports } from "../../../../lib/consul/config/node-config";
import type { ConsulNode } from "../../../../lib/consul/node";
import { reservePrefix } from "../../../support/local/addresses";

const prefix = reservePrefix();

const node = (name: string, address: string): ConsulNode => ({ name, role: "server", address, files: [], command: [] });

describe("assertPortsAvailable", () => {
  it("reports which TCP or UDP port is in use", async () => {
    const nodes = [node("server-1", `${prefix}.11`), node("server-2", `${prefix}.12`)];
    await assertPortsAvailable(nodes);
    await assertPortsAvailable(nodes); // the first check released every port

    const tcp = createServer().listen(ports.rpc, `${prefix}.12`);
    await once(tcp, "listening");
    await rejects(
      assertPortsAvailable(nodes),
      /^Error: server-2 cannot bind to 127\.\d+\.\d+\.12:8300: address already in use\. If another cluster is running/,
    );
    tcp.close();
    await once(tcp, "close");

    const udp = createSocket("udp4").bind(ports.dns, `${prefix}.11`);
    await once(udp, "listening");
    await rejects(
      assertPortsAvailable(nodes),
      /^Error: server-1 cannot bind to 127\.\d+\.\d+\.11:8600: address already in use/,
    );
    udp.close();
    await once(udp, "close");
    await assertPortsAvailable(nodes);
  });

  it("prints the command that adds loopback aliases if an address is not local", async () => {
    const nodes = [node("server-1", "192.0.2.1"), node("server-2", "192.0.2.2")];
    const expectedError =
      /^Error: server-\d cannot bind to 192\.0\.2\.\d:\d+: the address is not assigned to this machine\. Add loopback aliases with: for a in 192\.0\.2\.1 192\.0\.2\.2; do sudo ifconfig lo0 alias \$a; done$/;
    await rejects(assertPortsAvailable(nodes), expectedError);
  });
});

describe("getProcessIdentity", () => {
  it("is stable and unique while a process runs, and undefined after it exits", async () => {
    const child = spawn("sleep", ["60"]);
    const pid = child.pid ?? 0;
    const id = getProcessIdentity(pid) ?? "";
    match(id, /\S/);
    equal(getProcessIdentity(pid), id);
    notEqual(getProcessIdentity(process.pid), id);

    child.kill("SIGKILL");
    await once(child, "exit");
    equal(getProcessIdentity(pid), undefined);
    ok(getProcessIdentity(process.pid));
  });
});
