import assert from "assert/strict";
import { atIndex, callScript, FakeAgent, noLeader, useFakeNginx } from "../../../support/fakes/nginx";

const filteredHeader = { "X-Consul-Results-Filtered-By-ACLs": "true" };
const readFolder = (name: string): string => `/v1/kv/config/${name}/?recurse`;

/** Every folder has keys that the token may not read. @param sharedStatus for the single key `config/application/` */
function hideFolders(sharedStatus: number): FakeAgent {
  return (url, token) => {
    if (url === "/v1/kv/config/application/") return { status: sharedStatus };
    return (url.startsWith("/v1/kv/") ? atIndex(5, undefined, filteredHeader) : atIndex(5, "[]"))(url, token);
  };
}

describe("the cache, for a folder whose keys the token may not read", () => {
  const nginx = useFakeNginx();
  const profileFolders = ["application-prod", "application,prod", "application%2Cprod", "application::prod"];

  it("closes the connection, and logs the folder and the client but no token", async () => {
    nginx.setAgents(hideFolders(404));

    assert.equal(await nginx.send(`${readFolder("orders-prod")}&token=secret`), "@close");
    assert.match(nginx.log, /^a read of "config\/orders-prod\/" from 10\.0\.0\.1 has failed: .* kv\.read .*\n$/);
    assert.doesNotMatch(nginx.log, /secret/);
  });

  it("closes it for a shared profile only if the token may read the shared folder", async () => {
    for (const [sharedStatus, expected] of [[404, "@close"] as const, [403, "404"] as const]) {
      nginx.setAgents(hideFolders(sharedStatus));

      for (const name of profileFolders) assert.equal(await nginx.send(readFolder(name)), expected, name);
      assert.equal(await nginx.send(readFolder("application")), "404");
      assert.equal(await nginx.send(readFolder("applications")), "@close");
    }
  });

  it("asks another agent if the first cannot tell whether the token may read the shared folder", async () => {
    nginx.local = hideFolders(500);
    nginx.other = hideFolders(404);

    assert.equal(await nginx.send(readFolder("application-prod")), "@close");
  });

  it("decides the same in an outage", async () => {
    const read = (name: string, token: string) => nginx.send(`${readFolder(name)}&token=${token}`);
    const readAll = async () => [
      await read("orders-prod", "preset"),
      await read("application-prod", "preset"),
      await read("application-prod", "other"),
    ];
    nginx.setAgents((url, token) => hideFolders(token === "preset" ? 404 : 403)(url, token));
    await readAll();

    nginx.setAgents(noLeader);
    assert.deepEqual(await readAll(), ["@close", "@close", "404 (stale)"]);
  });

  it("closes it too if nginx proxies the read", async () => {
    nginx.setAgents(() => ({ status: 429 }));
    const request = await nginx.route(readFolder("orders-prod"));
    Object.assign(request, { status: 404, headersOut: filteredHeader });

    assert.equal(request.location, "@local_config");
    assert.throws(() => callScript("stream", "filterHeaders", request), /hidden/);
  });

  it("passes on a folder that is missing, or that has a key for the token", async () => {
    nginx.setAgents(atIndex(5));
    assert.equal(await nginx.send(readFolder("orders-prod")), "404");

    nginx.setAgents(atIndex(6, "some", filteredHeader));
    assert.equal(await nginx.send(readFolder("orders-prod")), "200 some");
    assert.equal(nginx.log, "");
  });

  it("passes on the lists that Spring does not read at its start", async () => {
    nginx.setAgents(hideFolders(404));

    for (const query of ["?recurse", "orders?recurse", "orders/?keys", "orders/?recurse&stale"]) {
      assert.equal(await nginx.send(`/v1/kv/config/${query}`), "404", query);
    }
  });
});
