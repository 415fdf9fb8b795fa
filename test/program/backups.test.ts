import { deepEqual, equal, ok } from "assert/strict";
import { execFile } from "child_process";
import { generateKeyPairSync, KeyObject, sign } from "crypto";
import { mkdirSync, writeFileSync } from "fs";
import { join } from "path";
import { runFixture } from "../../cli/offline/fixtures";
import { ProgramRun } from "../../cli/offline/run-program";
import { faketimeEnvironment } from "../support/runner/clock";
import { FakeStorage, RamDocument } from "../support/fakes/storage";
import { getResource } from "../support/program/resources";
import { createTempDir } from "../support/runner/temp-dir";

/** The fields of the snapshot pod that define its identity and how it assumes a RAM role. */
interface SnapshotPod {
  readonly serviceAccountName: string;
  readonly automountServiceAccountToken: boolean;
  readonly containers: readonly [
    {
      readonly command: readonly string[];
      readonly env: readonly { readonly name: string; readonly value: string }[];
      readonly volumeMounts: readonly {
        readonly name: string;
        readonly mountPath: string;
        readonly readOnly?: boolean;
      }[];
    },
  ];
  readonly volumes: readonly {
    readonly name: string;
    readonly projected?: {
      readonly sources: readonly [
        { readonly serviceAccountToken: { readonly audience: string; readonly path: string } },
      ];
    };
  }[];
}

const parsePolicy = (text: unknown) => JSON.parse(String(text)) as RamDocument;

/** Creates a service account token like the one that the Kubernetes API server issues to a pod. */
function issueToken(account: string, namespace: string, audience: string, issuer: string, key: KeyObject): string {
  const claims = {
    iss: issuer,
    sub: `system:serviceaccount:${namespace}:${account}`,
    aud: [audience],
    exp: Math.floor(Date.now() / 1000) + 3600,
  };
  const parts = [{ alg: "RS256" }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"));
  return [...parts, sign("sha256", Buffer.from(parts.join(".")), key).toString("base64url")].join(".");
}

describe("snapshot uploads for servers on Kubernetes", () => {
  const provider = "acs:ram::1234567890123456:oidc-provider/ack-rrsa-c3333333333333333333333333333333";
  const issuer = "https://oidc-ack-ap-southeast-1.oss-ap-southeast-1.aliyuncs.com/c3333333333333333333333333333333";
  let run: ProgramRun;
  let pod: SnapshotPod;

  before(async () => {
    run = await runFixture("dev");
    const { spec } = getResource(run, "consul-snapshots").inputs as {
      spec: { jobTemplate: { spec: { template: { spec: SnapshotPod } } } };
    };
    pod = spec.jobTemplate.spec.template.spec;
  });

  it("use the same bucket settings as ECS servers, and a role that trusts one service account", () => {
    const { inputs, options } = getResource(run, "consul-backups");
    equal(inputs.bucket, "example-consul-dev");
    deepEqual(inputs.versioning, { status: "Enabled" });
    ok(!options.protect);
    equal(getResource(run, "consul-backups-private").inputs.blockPublicAccess, true);

    const role = getResource(run, "consul-backups-role").inputs;
    deepEqual(parsePolicy(role.assumeRolePolicyDocument).Statement, [
      {
        Action: "sts:AssumeRole",
        Effect: "Allow",
        Principal: { Federated: [provider] },
        Condition: {
          StringEquals: {
            "oidc:aud": "sts.aliyuncs.com",
            "oidc:iss": issuer,
            "oidc:sub": "system:serviceaccount:consul:consul-snapshot",
          },
        },
      },
    ]);
    equal(getResource(run, "consul-backups-put-attachment").inputs.roleName, role.roleName);

    const account = getResource(run, "consul-snapshots-account").inputs;
    deepEqual(account.metadata, {
      name: "consul-snapshot",
      namespace: "consul",
      labels: { "app.kubernetes.io/name": "consul", "app.kubernetes.io/component": "snapshots" },
    });
    equal(account.automountServiceAccountToken, false);
    deepEqual([pod.serviceAccountName, pod.automountServiceAccountToken], ["consul-snapshot", false]);
  });

  it("need no internet access", () => {
    const getEnv = (name: string) => pod.containers[0].env.find((variable) => variable.name === name)?.value;

    equal(getEnv("ALIBABA_CLOUD_STS_ENDPOINT"), "sts-vpc.ap-southeast-1.aliyuncs.com");
    equal(getEnv("OSS_REGION"), "ap-southeast-1");
  });

  it("succeed with only the pod's scripts, environment and service account token", async () => {
    const directory = createTempDir();
    const key = generateKeyPairSync("rsa", { modulusLength: 2048 });
    const cloud = await FakeStorage.start({
      role: {
        arn: "acs:ram::1234567890123456:role/consul-dc1-snapshot-pod",
        trust: parsePolicy(getResource(run, "consul-backups-role").inputs.assumeRolePolicyDocument),
        policy: parsePolicy(getResource(run, "consul-backups-put").inputs.policyDocument),
      },
      provider: { arn: provider, issuer, key: key.publicKey },
      bucket: "example-consul-dev",
      region: "ap-southeast-1",
    });

    try {
      const [container] = pod.containers;

      // Recreate the pod's volumes under the temporary directory.
      const volume = pod.volumes.find(({ projected }) => projected !== undefined);
      const { audience, path } = volume?.projected?.sources[0].serviceAccountToken ?? { audience: "", path: "" };
      const mount = container.volumeMounts.find(({ name }) => name === volume?.name);
      equal(mount?.readOnly, true);
      const tokenFile = join(directory, mount.mountPath, path);
      mkdirSync(join(directory, mount.mountPath), { recursive: true });
      writeFileSync(tokenFile, issueToken(pod.serviceAccountName, "consul", audience, issuer, key.privateKey));

      const config = join(directory, "consul/config");
      mkdirSync(config, { recursive: true });
      const { data } = getResource(run, "consul-snapshots-config").inputs as { data: Record<string, string> };
      for (const [file, text] of Object.entries(data)) writeFileSync(join(config, file), text);
      writeFileSync(join(directory, "cloud.pem"), cloud.caCertificate);

      // Fake the Consul CLI of a new cluster, where Raft refuses a snapshot until the next write. Other tests run
      // snapshot.sh against a real cluster.
      const fakeConsul = `#!/bin/sh
case "$1 $2" in
  "kv delete") touch "${directory}/written" ;;
  "snapshot save") [ -e "${directory}/written" ] && echo "a snapshot" >"$3" ;;
  "snapshot inspect") echo "Index 42" ;;
  "kv put") cat >"${directory}/metrics" ;;
esac
`;
      mkdirSync(join(directory, "bin"));
      writeFileSync(join(directory, "bin/consul"), fakeConsul, { mode: 0o755 });

      const fakeClusterQuery = `#!/bin/sh
case "$*" in
  */v1/connect/ca/roots*) echo '{"TrustDomain":"0a1b.consul"}' ;;
  *) PATH=\${PATH#*:} exec curl "$@" ;;
esac
`;
      writeFileSync(join(directory, "bin/curl"), fakeClusterQuery, { mode: 0o755 });

      const env = Object.fromEntries(container.env.map(({ name, value }) => [name, value]));
      equal(env.ALIBABA_CLOUD_OIDC_TOKEN_FILE, `${mount.mountPath}/${path}`);
      const [shell = "", ...args] = container.command.map((word) =>
        word.replace(/^\/consul\//, `${directory}/consul/`),
      );
      const output = await new Promise<string>((resolve) => {
        const options = {
          env: {
            ...faketimeEnvironment,
            ...env,
            PATH: `${directory}/bin:${process.env.PATH ?? ""}`,
            ALIBABA_CLOUD_OIDC_TOKEN_FILE: tokenFile,
            ALIBABA_CLOUD_STS_ENDPOINT: cloud.host,
            OSS_ENDPOINT: cloud.host,
            CURL_CA_BUNDLE: join(directory, "cloud.pem"),
          },
        };
        execFile(shell, args, options, (_, stdout, stderr) => resolve(stdout + stderr));
      });

      ok(/^consul-snapshot: \S+\.snap, raft index 42, and a copy in example-consul-dev\/dev\/\n$/.test(output), output);
      const [[name, content] = ["", Buffer.alloc(0)]] = cloud.stored;
      ok(/^dev\/\d{8}T\d{6}Z-\S+\.snap$/.test(name), name);
      equal(content.toString(), "a snapshot\n");
    } finally {
      cloud.stop();
    }
  });

  it("are disabled without a bucket, and then create no cloud resources", async () => {
    const withoutBucket = await runFixture("dev", (config) => {
      config["consul:backups"] = JSON.stringify({ keep: 2 });
      Reflect.deleteProperty(config, "alicloud:region");
    });

    deepEqual(
      withoutBucket.resources.filter(
        ({ type, name }) => type.startsWith("alicloud:") || name === "consul-snapshots-account",
      ),
      [],
    );
    ok(!JSON.stringify(getResource(withoutBucket, "consul-snapshots").inputs).includes("ALIBABA"));
  });
});
