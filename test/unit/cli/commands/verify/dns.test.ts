import { deepEqual, equal, match } from "assert/strict";
import fc from "fast-check";
import type { Pair } from "../../../../../cli/commands/verify/application";
import type { Context } from "../../../../../cli/commands/verify/context";
import { checkClusterDns, parseLookup } from "../../../../../cli/commands/verify/dns";
import { ApiError } from "../../../../../lib/kubernetes/api";

const name = "web.service.consul";
const busyBoxHeader = "Server:\t\t172.21.0.10\nAddress:\t172.21.0.10:53\n\n";
const bindHeader = "Server:\t\t172.21.0.10\nAddress:\t172.21.0.10#53\n\n";

describe("parseLookup", () => {
  it("returns every address of the answer, and never that of the server", async () => {
    const property = fc.property(
      fc.array(fc.ipV4()),
      fc.constantFrom(busyBoxHeader, bindHeader),
      (addresses, header) => {
        const answers = addresses.map((address) => `Name:\t${name}\nAddress: ${address}\n`);
        deepEqual(parseLookup(header + answers.join("")).addresses, addresses);
      },
    );
    await fc.assert(property, { seed: 1 });
  });

  for (const [output, error] of [
    [`${busyBoxHeader}** server can't find ${name}: NXDOMAIN\n`, "NXDOMAIN"],
    [`${busyBoxHeader}** server can't find ${name}: SERVFAIL\n`, "SERVFAIL"],
    [`${busyBoxHeader}*** Can't find ${name}: No answer\n`, "no matching address"],
    [";; connection timed out; no servers could be reached\n", "no response"],
    ["nslookup: read: Connection refused\n", "no response"],
  ] as const) {
    it(`reports ${error} for "${output.trim().split("\n").at(-1)}"`, () => {
      deepEqual(parseLookup(output), { addresses: [], error });
    });
  }
});

describe("checkClusterDns, if a pod cannot resolve the service", () => {
  const address = "172.21.10.53";
  const apiVersion = "networking.alibabacloud.com/v1beta1";
  const listPath = `/apis/${apiVersion}/customdnsconfigs`;
  const consulZone = { name: "consul", forward: { upstreams: [address] } };

  // The template in ACK's "Configure custom parameters for managed CoreDNS".
  const exampleZone = {
    name: "example.com",
    forward: { protocolStrategy: "", transportConfig: {}, upstreams: ["10.0.0.2", "10.0.0.3:53"] },
    hosts: [{ hostName: "a.example.com", ipAddress: "10.0.0.4" }],
  };
  const createConfig = (...zones: object[]) => ({
    apiVersion,
    kind: "CustomDNSConfig",
    metadata: { name: "default", namespace: "default" },
    spec: { zones },
  });
  const withManagedDns = (...items: object[]) => ({
    [`/apis/${apiVersion}`]: { resources: [{ name: "customdnsconfigs", kind: "CustomDNSConfig" }] },
    [listPath]: { items },
  });

  /** @param objects by path. A number is the status of an error. Only the Service of the agents resolves the name. */
  function check(objects: Record<string, object | number>, coredns = "snippet") {
    const responses = { "/api/v1/namespaces/consul/services/consul-dns": { spec: { clusterIP: address } }, ...objects };
    const api = (_: string, path: string) => {
      const response = (responses as typeof objects)[path] ?? 404;
      return typeof response === "number"
        ? Promise.reject(new ApiError(response, path))
        : Promise.resolve({ body: JSON.stringify(response) });
    };
    const runScript = (_: string, [, server]: string[]) =>
      Promise.resolve(server === undefined ? "NXDOMAIN" : `Name: ${name}\nAddress: 10.0.0.7\n`);

    const context = {
      stack: "prod",
      namespace: "consul",
      settings: { dns: { coredns } },
      timeoutSeconds: 0,
      signal: new AbortController().signal,
      api,
      connectFromPod: () => ({ runScript }),
    };
    const pair = { writer: { address: "10.0.0.7" }, reader: { name: "reader" } };
    return checkClusterDns(context as unknown as Context, pair as Pair);
  }

  const parseManifest = (fix = ""): unknown => JSON.parse(fix.slice(fix.indexOf("{")));

  for (const coredns of ["snippet", "patch"]) {
    it(`prints a CustomDNSConfig for a managed CoreDNS, in ${coredns} mode`, async () => {
      const { status, fix } = await check(withManagedDns(), coredns);
      deepEqual({ status, manifest: parseManifest(fix) }, { status: "warn", manifest: createConfig(consulZone) });
    });
  }

  it("keeps the other zones, and replaces an outdated address", async () => {
    const outdated = { name: "consul.", forward: { upstreams: ["172.21.10.5"] } };
    const { status, fix } = await check(withManagedDns(createConfig(outdated, exampleZone)));

    equal(status, "fail");
    deepEqual(parseManifest(fix), createConfig(exampleZone, consulZone));
  });

  it("does not advise overwriting a CustomDNSConfig that it may not read", async () => {
    const { fix = "" } = await check({ ...withManagedDns(), [listPath]: 403 });
    match(fix, /^ACK manages CoreDNS\. Merge this into/);
  });

  it("fails if the CustomDNSConfig is right", async () => {
    const zone = { name: "consul", forward: { upstreams: [`${address}:53`] } };
    const { status, fix = "" } = await check(withManagedDns(createConfig(zone)));

    equal(status, "fail");
    match(fix, /^Check that ACK has applied/);
  });

  it("advises the snippet if the cluster runs its own CoreDNS", async () => {
    const deployment = { "/apis/apps/v1/namespaces/kube-system/deployments/coredns": {} };

    for (const objects of [{}, { ...withManagedDns(), ...deployment }]) {
      match((await check(objects)).fix ?? "", /^Add the output of `pulumi stack output -s prod dnsSnippet`/);
    }
  });
});
