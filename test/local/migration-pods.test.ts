import assert from "assert/strict";
import { join } from "path";
import { generatePrivateKey, issueSelfSignedCert } from "../../cli/local-cluster/certificates";
import { LoadGenerator } from "../../hack/harness/load";
import { testedConfig, testedConsul } from "../support/consul-binary";
import { clusterProviders, eventually, Servers, skipWithoutPods, Wanted } from "../support/local/kube-cluster";
import { Finished, Pod, World } from "../support/local/pods";

// docs/migration.md, from pods of a StatefulSet to the servers of Pulumi.dev.yaml.

/** What the guide writes as arguments into its StatefulSet with NFS (docs/origins.md). */
const written = [
  ...["agent", "-server", "-bootstrap-expect=3", "-ui", "-data-dir=/consul/data", "-bind=$(PODIP)", "-client=0.0.0.0"],
  ...["-advertise=$(PODIP)", "-domain=cluster.local", "-disable-host-node-id"],
  ...[0, 1, 2].map((n) => `-retry-join=consul-${n}.consul.default.svc.cluster.local`),
];

const api = "http://127.0.0.1:8500/v1";

/** The configuration of the StatefulSet write-up: a gossip key, and one certificate for all, which TLS asks for both ways. */
async function withTls(): Promise<Readonly<Record<string, string>>> {
  const { privateKeyPem } = generatePrivateKey({ algorithm: "ECDSA", ecdsaCurve: "P256" }).outputs;
  const inputs = {
    ...{ privateKeyPem, isCaCertificate: true, validityPeriodHours: 24 },
    subject: { commonName: "consul" },
    dnsNames: ["server.dc1.cluster.local", "localhost"],
    allowedUses: ["cert_signing", "server_auth", "client_auth"],
  };
  const pem = String((await issueSelfSignedCert(inputs, new Date())).outputs.certPem);
  const file = (name: string) => `/etc/consul/${name}.pem`;
  const config = {
    encrypt: Buffer.alloc(32, "k").toString("base64"),
    ...{ ca_file: file("consul"), cert_file: file("consul"), key_file: file("key") },
    ...{ verify_incoming: true, verify_outgoing: true, verify_server_hostname: true, ports: { https: 8443 } },
  };
  return { "server.json": JSON.stringify(config), "consul.pem": pem, "key.pem": String(privateKeyPem) };
}

for (const [described, configure] of [
  ["that has no configuration", () => Promise.resolve({})],
  ["with TLS and a gossip key", withTls],
] as const) {
  describe(`moving keys from pods of an old StatefulSet ${described}`, function () {
    this.timeout(600_000);
    let world: World;
    let old: Pod;
    let ours: Servers;
    const ok = ({ code, output }: Finished) => {
      assert.equal(code, 0, output);
      return output;
    };

    before(async function () {
      this.timeout("40m"); // a first build of Consul
      await skipWithoutPods(this);
      world = await World.start(await testedConsul(), []);
      for (const n of [0, 1, 2, 3]) await world.addNode(`node-${n}`);
    });
    after(async () => {
      await (world as World | undefined)?.stop();
    });

    it("begins with three pods that have no ACLs and a domain of their own", async () => {
      const data = { "disabled.json": '{ "disable_update_check": true }', ...(await configure()) };
      const objects = { configMaps: new Map([["consul", data]]), secrets: new Map() };
      const pods = await Promise.all(
        [0, 1, 2].map(async (n) => {
          const name = `consul-${n}`;
          const spec = {
            containers: [
              {
                name: "consul",
                // A container has its pod's name for a host name, and asks nobody outside here.
                command: ["consul", ...written, `-node=${name}`, "-config-dir=/etc/consul"],
                env: [{ name: "PODIP", valueFrom: { fieldRef: { fieldPath: "status.podIP" } } }],
                volumeMounts: [
                  { name: "nfs", mountPath: "/consul/data" },
                  { name: "tmp", mountPath: "/tmp" },
                  { name: "config", mountPath: "/etc/consul" },
                ],
              },
            ],
            volumes: [
              { name: "tmp", emptyDir: {} },
              { name: "config", configMap: { name: "consul", defaultMode: 0o644 } },
            ],
          };
          const claims = { nfs: join(world.directory, "claims", name) };
          const pod = await world.startPod({ name, namespace: "default", spec, objects, node: `node-${n}`, claims });
          world.resolve(`${name}.consul.default.svc`, [pod.address]);
          return pod;
        }),
      );
      const [first] = pods;
      assert.ok(first);
      old = first;
      await eventually("a key is taken", async () => {
        ok(await old.exec(["consul", "kv", "put", "config/orders/text", 'two lines\nand "quotes", ü']));
      });
      const service = JSON.stringify({ Name: "orders", Check: { TTL: "10s", Status: "passing" } });
      ok(await old.exec(["curl", "-sSf", "-X", "PUT", "-d", service, `${api}/agent/service/register`]));
    });

    it("has them all in our servers by two commands, and applications at the old pods notice nothing", async () => {
      const application = new LoadGenerator(500, async () => {
        ok(await old.exec(["curl", "-sSf", "-X", "PUT", `${api}/agent/check/pass/service:orders`]));
        assert.match(ok(await old.exec(["curl", "-sSf", `${api}/kv/config/orders/text?raw`])), /^two lines\n/);
        assert.match(ok(await old.exec(["curl", "-sSf", `${api}/health/service/orders?passing`])), /"orders"/);
      });
      ours = new Servers(world, await Wanted.of("dev", testedConfig("dev"), clusterProviders()));
      await Promise.all(ours.ordinals.map((ordinal) => ours.start(ordinal)));
      await ours.ready(ours.ordinals);
      await ours.putAcl();
      const input = ok(await old.exec(["consul", "kv", "export"]));
      assert.match(
        ok(await ours.get(0).exec(["consul", "kv", "import", "-"], { input })),
        /Imported: config\/orders\/text/,
      );
      assert.equal(
        ok(await ours.get(1).exec(["consul", "kv", "get", "config/orders/text"])).trim(),
        'two lines\nand "quotes", ü',
      );
      const { failed, total, error } = await application.stop();
      assert.deepEqual([failed, error], [0, ""]);
      assert.ok(total > 5);
    });
  });
}
