import { deepEqual, rejects } from "assert/strict";
import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import { createLocalClient, getLocalServers } from "../../cli/local-cluster/contents";
import { Cluster, loopbackConfig, startCluster } from "../../cli/local-cluster/supervisor";
import { syncGrants } from "../../components/servers/grants";
import { deriveAccessorId } from "../../lib/consul/acl";
import { buildAppRules, buildGrantObjects, getGrantOwner, Grant, StackName } from "../../lib/consul/applications";
import type { Send } from "../../lib/consul/client";
import { cloudAssistantLimits } from "../../lib/transport/batch-requests";
import { NonRetryableError } from "../../lib/transport/transport";

const uuid = (n: number) => `f1c70e5a-0000-4000-8000-${String(n).padStart(12, "0")}`;
const grant = (name: string, ...numbers: number[]): Grant => ({
  name,
  rules: buildAppRules({ services: [name], kv: { read: [`config/${name}/`], write: [] } }),
  secrets: numbers.map(uuid),
});
const prod: StackName = { project: "consul", stack: "prod" };
const other: StackName = { project: "consul", stack: "other" };

describe("tokens that `up` puts in place through a server's machine", function () {
  this.timeout(300_000);
  const directory = mkdtempSync(join(tmpdir(), "consul-grants-"));
  let cluster: Cluster;
  let send: Send;

  before(async function () {
    this.timeout(1_800_000); // a first build of Consul
    cluster = await startCluster({ dir: directory, config: loopbackConfig("127.97.0", 3, 1) });
    send = createLocalClient(getLocalServers(cluster), { limits: cloudAssistantLimits }).send;
  });
  after(async () => {
    await (cluster as Cluster | undefined)?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  const put = (grants: readonly Grant[], stack = prod) =>
    syncGrants(send, getGrantOwner(stack), buildGrantObjects(stack, grants));
  const register = (name: string, token: number) =>
    cluster.api("agent-1", uuid(token)).put("agent/service/register", { Name: name, Port: 80 });
  /** Which of these tokens there are. */
  const valid = async (...numbers: number[]) => {
    const tokens = await cluster.api("server-1").get<{ AccessorID: string }[]>("acl/tokens");
    return numbers.filter((number) => tokens.some(({ AccessorID }) => AccessorID === deriveAccessorId(uuid(number))));
  };

  it("register their own services and no others, a hundred applications at once", async () => {
    const many = Array.from({ length: 100 }, (_, i) => grant(`app-${i}`, 100 + i));
    await put([grant("orders", 1), ...many]);
    await cluster.waitFor("the token is not known", () => register("orders", 1));
    await cluster.waitFor("the last token is not known", () => register("app-99", 199));
    await rejects(register("app-98", 199), /403/);
    await put([grant("orders", 1), ...many]);
    deepEqual(await valid(1, 100, 199), [1, 100, 199]);
  });

  it("are replaced by a new generation, and revoked once they are not wanted, and nobody else's are", async () => {
    await put([grant("billing", 5)], other);
    await put([grant("orders", 2, 1)]);
    deepEqual(await valid(1, 2, 5, 100), [1, 2, 5]);
    await put([grant("orders", 2)]);
    deepEqual(await valid(1, 2, 5), [2, 5]);
    await put([]);
    deepEqual(await valid(1, 2, 5), [5]);
    const policies = await cluster.api("server-1").get<{ Name: string }[]>("acl/policies");
    deepEqual(policies.filter(({ Name }) => Name.startsWith("app_")).length, 1);
  });

  it("are made for the others where Consul refuses the rules of one, which is named", async () => {
    const wrong: Grant = { name: "wrong", rules: ['service "x" {'], secrets: [uuid(8)] };
    await rejects(put([wrong, grant("orders", 9)]), (error: Error) => {
      return (
        error instanceof NonRetryableError && /PUT acl\/policy: 500 .*Failed to parse ACL rules/.test(error.message)
      );
    });
    deepEqual(await valid(8, 9), [9]);
  });
});
