import { deepEqual, doesNotMatch } from "assert/strict";
import { listErrors, listPolicyViolations, listWarnings, redactMessages } from "../../../policy/diagnostics";
import { parseSettings } from "../../../settings/loading/parse";

const secretUrn = "urn:pulumi:prod::consul::consul:index:KubernetesAgents$kubernetes:core/v1:Secret::agent";

const createDigest = (severity: string, ...diagnostics: { message: string; urn?: string }[]) => ({
  diagnostics: diagnostics.map(({ message, urn }) => ({ severity, urn, message: `${severity}: ${message}\n` })),
});

describe("the messages in a pull request comment", () => {
  it("include each warning of the program once, and no other", () => {
    const digest = createDigest(
      "warning",
      { message: "a" },
      { message: "a" },
      { message: "b", urn: "urn:pulumi:prod::consul::consul:index:ConsulCluster::consul" },
      { message: "a field is deprecated", urn: secretUrn },
      { message: "using pulumi-resource-tls from $PATH at /bin/pulumi-resource-tls" },
      { message: "consul-contents: check these files:\n  c\n  d" },
    );

    deepEqual(listWarnings(digest), ["a", "b", "c", "d"]);
  });

  it("include a hook's error, but not the text of a provider's error or of an exception", () => {
    const digest = createDigest(
      "error",
      { message: 'Preview failed: before hook "gate" failed: cannot update it. Undo the change', urn: secretUrn },
      { message: 'Preview failed: Secret "agent" is invalid: hunter2', urn: secretUrn },
      { message: "Error: hunter2\n    at main (/project/index.ts:1:7)" },
      { message: "preview failed" },
    );

    deepEqual(listErrors(digest), [
      "cannot update it. Undo the change",
      "agent has an error. The job's log has it",
      "the program threw an exception. The job's log has it",
    ]);
  });

  it("leave out the values of invalid settings", () => {
    const settings = { environment: "dev", gossip: { existingKy: "hunter2 - hunter2", "a\nb": "hunter2" } };
    let message = "";
    try {
      parseSettings(settings);
    } catch (error) {
      ({ message } = error as Error);
    }
    const [error = ""] = listErrors(createDigest("error", { message }));

    deepEqual(error.split("\n")[1], "  consul:gossip.existingKy: unknown setting: did you mean `existingKey`?");
    doesNotMatch(error, /hunter2/);
  });

  it("include each mandatory policy violation, with its resource and its reason", () => {
    const output = `Policies:
    ❌ consul-alicloud@v0.1.0 (local: policy)
        - [mandatory]  protected  (a:b:C: one)
          Is protected.
          set protect
        - [advisory]  other  (a:b:C: two)
          Is advice.
`;

    deepEqual(listPolicyViolations(output), ["protected (a:b:C: one) Is protected. set protect"]);
  });

  it("have no secret, and keep their links and names", () => {
    const secrets = [
      "a known passphrase",
      "0b8a9c1e-3f4d-4a5b-8c7d-9e0f1a2b3c4d",
      "0b8a9c1e3f4d4a5b8c7d9e0f1a2b3c4d",
      Buffer.alloc(32, "gossip").toString("base64"),
      Buffer.from('{"token":"in the data of a Kubernetes Secret 123"}').toString("base64"),
    ];
    const kept = "see docs/operations/change-and-upgrade.md#upgrade-consul for consul-snapshots-prod-b73d4538f6";

    deepEqual(
      redactMessages([...secrets, "https://me:pw@example.com/a?Signature=abc failed", kept], secrets.slice(0, 1)),
      [...secrets.map(() => "[secret]"), "https://[secret]@example.com/a?[secret] failed", kept],
    );
  });
});
