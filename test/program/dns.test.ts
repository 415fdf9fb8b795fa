import { deepEqual, equal, match, ok, rejects } from "assert/strict";
import { runFixture } from "../../cli/offline/fixtures";
import { renderStubDomain } from "../../components/kubernetes/add-ons/stub-domain";
import { disableFeatures } from "../support/program/edit";

const runWithDns = (dns: object, stack = "prod") =>
  runFixture(stack, (config) => void (config["consul:dns"] = JSON.stringify(dns)));

describe("DNS for pods in the program", () => {
  it("creates a Service of all ready agents and exports a CoreDNS snippet", async () => {
    const { resources, outputs } = await runFixture("prod", disableFeatures);

    const service = resources.find(({ name }) => name === "consul-dns-service");
    const spec = service?.inputs.spec as Record<string, unknown>;
    deepEqual([spec.internalTrafficPolicy, spec.publishNotReadyAddresses], ["Cluster", false]);
    const ports = spec.ports as { port: number; targetPort: number; protocol: string }[];
    deepEqual(
      ports.map(({ protocol, port, targetPort }) => [protocol, port, targetPort]),
      [
        ["TCP", 53, 8600],
        ["UDP", 53, 8600],
        ["TCP", 8500, 8500],
      ],
    );

    match(String(outputs.dnsSnippet?.value), /^# .*\n[^]*\nconsul:53 \{\n[^]*forward \. 10\.96\.0\.53\n/);
    ok(!resources.some(({ type }) => type.endsWith(":ConfigMapPatch")));
  });

  it("selects only the agent pods", async () => {
    const { resources } = await runFixture("prod");

    const service = resources.find(({ name }) => name === "consul-dns-service")?.inputs.spec as { selector: unknown };
    const agents = resources.find(({ type }) => type.endsWith(":DaemonSet"))?.inputs.spec as {
      selector: { matchLabels: unknown };
    };
    deepEqual(service.selector, agents.selector.matchLabels);
  });

  it("adds its own key to the ConfigMap that CoreDNS imports in patch mode", async () => {
    const { resources, outputs } = await runWithDns({ coredns: "patch" });

    const patches = resources.filter(({ type }) => type.endsWith(":ConfigMapPatch"));
    equal(patches.length, 1);

    const { metadata, data } = patches[0]?.inputs as { metadata: Record<string, unknown>; data: unknown };
    deepEqual([metadata.name, metadata.namespace], ["coredns-custom", "kube-system"]);
    // The field manager's name must be stable: only the manager that applied a patch can remove it.
    deepEqual(metadata.annotations, { "pulumi.com/patchFieldManager": "consul-dns" });
    deepEqual(data, { "consul.server": renderStubDomain({ address: "10.96.0.53", port: 53 }) });
    equal(outputs.dnsSnippet?.value, "");
  });

  it("supports a custom ConfigMap, key, port and cluster IP", async () => {
    const dns = {
      configMap: "coredns",
      configMapNamespace: "dns",
      key: "c.server",
      port: 5353,
      clusterIp: "10.96.0.99",
    };
    const { resources } = await runWithDns({ coredns: "patch", ...dns });

    const patch = resources.find(({ type }) => type.endsWith(":ConfigMapPatch"))?.inputs as {
      metadata: Record<string, unknown>;
      data: Record<string, string>;
    };
    deepEqual([patch.metadata.name, patch.metadata.namespace], ["coredns", "dns"]);
    match(patch.data["c.server"] ?? "", /^consul:5353 \{[^]*forward \. 10\.96\.0\.99\n/);
  });

  it("forwards AAAA queries only if `ipv6` is set", async () => {
    for (const ipv6 of [false, true]) {
      const { outputs } = await runWithDns({ ipv6 });
      equal(String(outputs.dnsSnippet?.value).includes("template IN AAAA"), !ipv6);
    }
  });

  it("rejects the Corefile key, an unknown mode, and a stack without agents on Kubernetes", async () => {
    await rejects(
      runWithDns({ coredns: "patch", key: "Corefile" }),
      /consul:dns\.key: "Corefile" - must be a dedicated ConfigMap key/,
    );
    await rejects(runWithDns({ coredns: "edit" }), /consul:dns\.coredns: "edit" - must be one of patch, snippet/);
    await rejects(runWithDns({}, "local"), /consul:dns: \{\} - requires consul:agents on Kubernetes/);
    equal((await runFixture("local")).outputs.dnsSnippet?.value, "");
  });
});
