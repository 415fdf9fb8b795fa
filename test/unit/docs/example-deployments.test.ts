import type { V1Deployment, V1PodSpec } from "@kubernetes/client-node";
import { deepEqual, doesNotMatch, ok } from "assert/strict";
import { parse, parseAllDocuments } from "yaml";
import { appLabel } from "../../../lib/apps/injection";
import { getPodSpec, pickConnection, readManualPod } from "../../support/docs/manual-deployment";
import { listTrackedFiles, readProjectFile } from "../../support/project/project-files";

// The Pulumi programs take these fields from the outputs, and have their own tests.

type Assertion = (pod: V1PodSpec, manual: V1PodSpec) => void;

const assertAgrees: Assertion = (pod, manual) => {
  deepEqual(pickConnection(pod), pickConnection(manual));
  ok(pod.containers[0]?.readinessProbe?.httpGet, "it has no readiness probe");
};

const exceptions: Readonly<Record<string, Assertion>> = {
  // A login has neither a Secret nor a ConfigMap of its own.
  "examples/login/orders.yaml": (pod, manual) => {
    const envFrom = [{ configMapRef: { name: "consul-access" } }];
    deepEqual({ ...pickConnection(pod), env: [] }, { ...pickConnection(manual), env: [], envFrom });
  },
  // Its sidecar only reads, so a gate would never open.
  "examples/consul-template/nginx.yaml": ({ initContainers, readinessGates }, manual) => {
    deepEqual(
      { envFrom: initContainers?.at(-1)?.envFrom, readinessGates },
      { envFrom: pickConnection(manual).envFrom, readinessGates: undefined },
    );
  },
  // It connects to the servers, and does not register itself.
  "examples/catalog-sync/sync.yaml": ({ readinessGates }) => deepEqual(readinessGates, undefined),
};

describe("the examples' Deployments", () => {
  const files = listTrackedFiles().filter((path) => /^(examples|templates)\/.*\.ya?ml$/.test(path));
  const deployments = files.flatMap((file) =>
    parseAllDocuments(readProjectFile(file))
      .filter((document) => document.get("kind") === "Deployment")
      .map((document) => ({ file, deployment: document.toJS() as V1Deployment })),
  );

  for (const { file, deployment } of deployments) {
    it(`agree with the manual: ${file}`, () => {
      const assertion = exceptions[file] ?? assertAgrees;

      assertion(getPodSpec(deployment), readManualPod(deployment.metadata?.name ?? ""));
      doesNotMatch(JSON.stringify(deployment), /\b85[01]0\b/, "the port must come from the ConfigMap");
    });
  }

  it("include every exception", () => {
    const found = deployments.map(({ file }) => file);

    for (const file of Object.keys(exceptions)) ok(found.includes(file), file);
  });
});

describe("the Deployment of docs/operations/applications.md", () => {
  const blocks = [...readProjectFile("docs/operations/applications.md").matchAll(/```yaml\n([^]*?)```/g)];
  const [settings, deployment] = blocks.map(([, block = ""]) => parse(block) as unknown) as [
    { "consul:apps": { name: string; namespace: string }[] },
    V1Deployment,
  ];

  it("has the label and the namespace of the page's entry", () => {
    const [entry] = settings["consul:apps"];

    deepEqual(
      { name: deployment.spec?.template.metadata?.labels?.[appLabel], namespace: deployment.metadata?.namespace },
      { name: entry?.name, namespace: entry?.namespace },
    );
  });

  it("has the readiness probe of the Deployment without the label", () => {
    deepEqual(
      getPodSpec(deployment).containers[0]?.readinessProbe,
      readManualPod("orders").containers[0]?.readinessProbe,
    );
  });
});
