import { deepEqual, equal, rejects } from "assert/strict";
import { fetchServerCertificate } from "../support/harness/trust";
import { OperationsFixture } from "../support/local/operations";

describe("operations: CA rotation", function () {
  this.timeout(900_000);
  let fixture: OperationsFixture;

  before(async function () {
    this.timeout(1_800_000); // Consul may have to be built first
    fixture = await OperationsFixture.start();
  });
  after(() => fixture.stop());

  it("rotates the CA in three steps, and rejects skipping one", async () => {
    const { cluster, rollout } = fixture;
    const fetchIssuers = async () => {
      const servers = ["server-1", "server-2", "server-3"];
      const certificates = await Promise.all(servers.map((server) => fetchServerCertificate(cluster, server)));
      return new Set(certificates.map(({ issuer }) => issuer.CN));
    };
    const finalSettings = { "consul:certificates": '{"caGeneration":2}' };

    await rejects(rollout.up(finalSettings), /no node trusts CA generation 2 yet/);
    await fixture.upUnderLoad({ "consul:certificates": '{"caAlsoTrusted":[2]}' });
    deepEqual(await fetchIssuers(), new Set(["Consul CA 1 local"]));

    await rejects(rollout.up(finalSettings), /still present certificates signed by CA generation 1/);
    await fixture.upUnderLoad({ "consul:certificates": '{"caGeneration":2,"caAlsoTrusted":[1]}' });
    deepEqual(await fetchIssuers(), new Set(["Consul CA 2 local"]));

    await fixture.upUnderLoad(finalSettings);
    equal(cluster.caCertificate.match(/BEGIN CERTIFICATE/g)?.length, 1);
  });
});
