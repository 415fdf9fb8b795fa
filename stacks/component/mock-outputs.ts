import { createHash } from "crypto";
import { getRun } from "../../components/pulumi/run";
import { getMonitor } from "../../components/pulumi/sdk";

type Properties = Record<string, unknown>;

/** Ordinary mocks return only a resource's inputs. This adds the outputs that the cluster reads, unless they have them. */
export function completeUserMocks(cluster: string): void {
  const { resources } = getRun();
  const monitor = getMonitor();
  if (monitor?.mocks === undefined) return;

  const { mocks } = monitor;
  monitor.mocks = {
    call: (args) => mocks.call(args),
    newResource: async (args) => {
      const { type, name } = args;
      const result = await mocks.newResource(args);
      const isOurs = resources.some((own) => own.cluster === cluster && own.type === type && own.name === name);
      if (!isOurs) return result;

      const inputs = args.inputs as Properties;
      return { ...result, state: { ...buildFakeOutputs(type, name, inputs), ...result.state } };
    },
  };
}

/** Fakes of what a provider computes. They are the same in every run. */
export function buildFakeOutputs(type: string, name: string, inputs: Properties): Properties | undefined {
  switch (type) {
    case "random:index/randomPassword:RandomPassword":
      return { result: createHash("sha512").update(name).digest("hex").slice(0, Number(inputs.length)) };
    case "random:index/randomUuid7:RandomUuid7":
      return { result: "047a33a8-7800-7000-8000-000000000000" };
    case "tls:index/privateKey:PrivateKey":
      return { privateKeyPem: fakePem("FIXTURE KEY", name) };
    case "tls:index/certRequest:CertRequest":
      return { certRequestPem: fakePem("REQUEST", name) };
    case "tls:index/selfSignedCert:SelfSignedCert":
    case "tls:index/locallySignedCert:LocallySignedCert":
      return {
        certPem: fakePem("CERTIFICATE", name),
        validityStartTime: "2026-11-21T00:00:00Z",
        validityEndTime: "2126-11-19T00:00:00Z",
      };
    case "alicloud:ram/role:Role":
      return { arn: `acs:ram::1234567890123456:role/${String(inputs.roleName)}` };
    case "kubernetes:core/v1:Secret":
      if (inputs.type !== "kubernetes.io/service-account-token") return undefined;
      return { data: fakeServiceAccountData(`fixture token of ${name}`) };
    default:
      return undefined;
  }
}

/** Returns the data that Kubernetes adds to a service account token Secret. */
export function fakeServiceAccountData(token: string): Record<string, string> {
  return {
    token: Buffer.from(token).toString("base64"),
    "ca.crt": Buffer.from(fakePem("CERTIFICATE", "cluster")).toString("base64"),
  };
}

export function fakePem(label: string, name: string): string {
  return `-----BEGIN ${label}-----\n${name}\n-----END ${label}-----\n`;
}
