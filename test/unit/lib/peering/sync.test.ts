import { deepEqual, equal } from "assert/strict";
import { once } from "events";
import { createServer } from "http";
import { createLocalRunner } from "../../../../cli/local-cluster/local-runner";
import { ports } from "../../../../lib/consul/config/node-config";
import { mayHaveSyncedPeers } from "../../../../lib/peering/sync";
import { reservePrefix } from "../../../support/local/addresses";

const prefix = reservePrefix();

describe("mayHaveSyncedPeers", () => {
  const address = `${prefix}.11`;
  const host = { id: "i-1", name: "consul-1", status: "Running" };
  const transport = { run: createLocalRunner([{ name: host.name, address }], "/dev/null") };

  it("is false only if Consul reports that the record does not exist", async () => {
    const statuses = [404, 200, 500];
    const paths = new Set<string | undefined>();
    const server = createServer(({ url }, response) => {
      paths.add(url);
      response.writeHead(statuses.shift() ?? 500).end();
    });
    await once(server.listen(ports.http, address), "listening");

    try {
      for (const expected of [false, true, true]) equal(await mayHaveSyncedPeers(transport, host), expected);
    } finally {
      server.close().closeAllConnections();
    }

    deepEqual([...paths], ["/v1/kv/consul-peers/managed?consistent"]);
    equal(await mayHaveSyncedPeers(transport, host), true, "with the server down");
  });
});
