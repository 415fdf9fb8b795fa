import { deepEqual } from "assert/strict";
import { Send } from "../../../../lib/consul/api/client";
import { readObjects } from "../../../../lib/restore/objects";

describe("readObjects", () => {
  it("leaves out the config entries that only Consul's controller may write", async () => {
    const respond = (path: string) =>
      [...path.matchAll(/^config\/([\w-]+)/g)].map(([, Kind]) => ({ Kind, Name: "in" }));
    const send: Send = (requests) =>
      Promise.resolve(
        requests.map((request) => ({ request, status: 200, text: JSON.stringify(respond(request.path)) })),
      );

    const { entries } = await readObjects(send, ["api-gateway", "bound-api-gateway"]);

    deepEqual(entries, [{ Kind: "api-gateway", Name: "in" }]);
  });
});
