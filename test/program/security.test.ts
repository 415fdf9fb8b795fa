// Checks the statements of docs/reference/security.md against the objects that the program renders.
// test/local/permissions.test.ts checks its table of tokens.

import type { V1Container, V1PodSpec, V1PodTemplateSpec } from "@kubernetes/client-node";
import { deepEqual, ok } from "assert/strict";
import type { FixtureRun } from "../../cli/offline/fixtures";
import { extractSection, parseTableRows } from "../support/docs/documents";
import { runCommittedStack } from "../support/program/committed-run";
import { listResources } from "../support/program/resources";
import { readProjectFile } from "../support/project/project-files";

interface Pod {
  readonly component: string;
  readonly spec: V1PodSpec;
}

interface WorkloadSpec {
  readonly template?: V1PodTemplateSpec;
  readonly jobTemplate?: { readonly spec: WorkloadSpec };
}

function listPods({ resources }: FixtureRun): Pod[] {
  return resources.flatMap(({ inputs }) => {
    const workload = inputs.spec as WorkloadSpec | undefined;
    const { metadata, spec } = (workload?.jobTemplate?.spec ?? workload)?.template ?? {};
    return spec ? [{ component: metadata?.labels?.["app.kubernetes.io/component"] ?? "", spec }] : [];
  });
}

function listContainers({ initContainers = [], containers }: V1PodSpec): V1Container[] {
  return [...initContainers, ...containers];
}

/** In the words of the table. A container's settings override its pod's. */
function listPrivileges(spec: V1PodSpec): string[] {
  const { hostNetwork, hostPID, hostIPC, automountServiceAccountToken, volumes = [] } = spec;
  const audiences = volumes
    .flatMap(({ projected }) => projected?.sources ?? [])
    .flatMap(({ serviceAccountToken }) => (serviceAccountToken ? [serviceAccountToken.audience] : []));

  return [
    ...(hostNetwork ? ["host network"] : []),
    ...(hostPID || hostIPC ? ["host processes"] : []),
    ...(volumes.some(({ hostPath }) => hostPath) ? ["host directory"] : []),
    ...(automountServiceAccountToken === false ? [] : ["token for the Kubernetes API"]),
    ...audiences.map((audience) => `token for \`${audience}\``),
    ...listContainers(spec).flatMap(({ name, securityContext }) => [
      ...((securityContext?.runAsNonRoot ?? spec.securityContext?.runAsNonRoot) ? [] : [`root in \`${name}\``]),
      ...(securityContext?.capabilities?.add ?? []).map((capability) => `\`${capability}\` in \`${name}\``),
    ]),
  ];
}

describe("docs/reference/security.md", () => {
  let prod: FixtureRun;
  let pods: Pod[];

  const listInputs = (kind: string) => listResources(prod, kind).map(({ inputs }) => inputs);

  // Between them, these stacks have every workload.
  before(async () => {
    prod = await runCommittedStack("prod");
    pods = [...listPods(prod), ...listPods(await runCommittedStack("dev"))];
  });

  it("lists every pod, and exactly its privileges", () => {
    const section = extractSection(readProjectFile("docs/reference/security.md"), "## Pod privileges");
    const documented = parseTableRows(section).map(([component, privileges = ""]) => [
      component,
      new Set(privileges.split(", ").filter((privilege) => privilege !== "none")),
    ]);

    const rendered = pods.map(({ component }) => [
      `\`${component}\``,
      new Set(pods.filter((pod) => pod.component === component).flatMap(({ spec }) => listPrivileges(spec))),
    ]);

    deepEqual(Object.fromEntries(documented), Object.fromEntries(rendered));
  });

  it("is right about what holds for every container", () => {
    for (const { component, spec } of pods) {
      for (const { name, securityContext } of listContainers(spec)) {
        const context = Object.assign({}, spec.securityContext, securityContext);

        deepEqual(
          {
            isReadOnly: context.readOnlyRootFilesystem,
            seccomp: context.seccompProfile?.type,
            dropped: context.capabilities?.drop,
            canEscalate: context.allowPrivilegeEscalation,
            isPrivileged: context.privileged ?? false,
          },
          { isReadOnly: true, seccomp: "RuntimeDefault", dropped: ["ALL"], canEscalate: false, isPrivileged: false },
          `${name} of ${component}`,
        );
      }
    }
  });

  it("is right that only the token reviewer has a cluster-wide role, and that no role reads Secrets", () => {
    const clusterRoles = listInputs("ClusterRoleBinding").map(({ roleRef, subjects }) => ({
      role: (roleRef as { name: string }).name,
      accounts: (subjects as { name: string }[]).map(({ name }) => name),
    }));
    const resources = listInputs("Role")
      .flatMap(({ rules = [] }) => rules as { resources: string[] }[])
      .flatMap((rule) => rule.resources);

    deepEqual(clusterRoles, [{ role: "system:auth-delegator", accounts: ["consul-login-reviewer"] }]);
    deepEqual(new Set(resources), new Set(["pods", "pods/status", "serviceaccounts"]));
  });

  it("is right about the instances' disks, addresses and logins", () => {
    const instances = listInputs("Instance").map((instance) => ({
      isEncrypted: instance.systemDiskEncrypted,
      publicBandwidth: instance.internetMaxBandwidthOut,
      login: instance.password ?? instance.keyName,
      metadataTokens: instance.httpTokens,
    }));
    const expected = { isEncrypted: true, publicBandwidth: 0, login: undefined, metadataTokens: "required" };

    deepEqual(instances, [expected, expected, expected]);
    deepEqual(new Set(listInputs("EcsDisk").map(({ encrypted }) => encrypted)), new Set([true]));
  });

  it("is right that the security group opens only Consul's encrypted ports, also between its members", () => {
    const ports = listInputs("SecurityGroupRule").map(({ portRange }) => portRange);

    deepEqual(new Set(ports), new Set(["8300/8300", "8301/8301", "8501/8501", "8503/8503"]));
    ok(listInputs("SecurityGroup").every(({ innerAccessPolicy }) => innerAccessPolicy === "Drop"));
  });
});
