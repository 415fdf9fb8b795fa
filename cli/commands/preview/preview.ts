import { createPatch } from "diff";
import { ContentsSync } from "../../../components/contents/sync";
import { formatTokenUuid } from "../../../lib/consul/config/secrets";
import { maskLines } from "../../../lib/contents/mask";
import { DeclaredItem, pathOf } from "../../../lib/consul/kinds/model";
import { escapeControlCharacters } from "../../../lib/util/escape";
import type { ResourceView } from "../../../policy/resources";
import { findViolations, readStackSettings } from "../../../policy/rules";
import { readSettings } from "../../../settings";
import { describeMisplacedKeys } from "../../../settings/loading/misplaced-keys";
import { checkSize, measureConfig } from "../../../settings/warnings/size-limits";
import { FixtureRun, runFixture } from "../../offline/fixtures";
import type { RegisteredResource } from "../../offline/resource-recorder";
import { projectDir } from "../../project/paths";
import { readStackFile } from "../../project/stack-file";
import { listSecretSettings } from "../../redaction/known-secrets";
import { listSecretForms } from "../../../lib/util/redact";
import { getNameOfStack } from "../../../lib/util/stack-reference";
import { createSearch } from "../../../lib/util/text-search";
import { formatUnresolvedSettings, formatYaml, Preview, PreviewResource, ResourceDiff } from "./format";
import { formatGoldenFile, readGoldenFile } from "./golden-files";
import { findUserProgram, runUserProgram } from "../../offline/user-program";

/** Converts a registered resource to the form that the policy rules take. */
export function toPolicyResource({ type, name, urn, inputs, secretInputs, options }: RegisteredResource): ResourceView {
  const { protect, additionalSecretOutputs } = options;
  return { type, name, urn, props: inputs, protect, additionalSecretOutputs, secretInputs };
}

/**
 * Runs the program for a stack against mock providers.
 * @param golden the golden file from test/expected to compare with
 * @param directory holds Pulumi.yaml and the stack file
 * @throws if the stack has no file, is too large, or its settings are invalid
 */
export async function preview(
  reference: string,
  golden = readGoldenFile(getNameOfStack(reference)),
  directory = projectDir,
): Promise<Preview> {
  const stack = getNameOfStack(reference);
  const { config, unresolved } = readStackFile(stack, directory);
  checkSize(measureConfig(config));
  const userProgram = findUserProgram(directory, stack);

  const running =
    userProgram === undefined
      ? runFixture(reference, undefined, undefined, { ...config })
      : runUserProgram(userProgram, reference, config);
  const run = await running.catch((cause: unknown) => {
    if (unresolved.length === 0) throw cause;
    // An encrypted setting counts as unset here, which may be the real cause of a validation error.
    throw new Error(`${(cause as Error).message}\n${formatUnresolvedSettings(unresolved)}`, { cause });
  });

  // A stack file can hold a secret setting without encryption.
  const secretSettings = userProgram === undefined ? listSecretSettings(readSettings(run.config)) : [];
  const secrets = [...listSecretForms(secretSettings), ...listSecrets(run)];
  const resources = parseResources(formatGoldenFile(run), secrets);

  // As in the policy pack, the stack name stands in for a missing environment: prod-b is prod.
  const policyConfig: Record<string, string | undefined> = { "consul:environment": stack.split("-")[0], ...run.config };
  const settings = readStackSettings((key) => policyConfig[`consul:${key}`]);

  return {
    stack,
    unread: unresolved,
    ignored: userProgram === undefined ? describeMisplacedKeys(directory, stack, config) : [],
    resources: userProgram === undefined ? resources : maskSecretInputs(resources, run),
    differences: golden === undefined ? undefined : diffResources(parseResources(golden, secrets), resources),
    violations: findViolations(run.resources.map(toPolicyResource), settings),
  };
}

/** Masks secret inputs as a whole. A user's program can hold real secrets, for example from environment variables. */
function maskSecretInputs(resources: readonly PreviewResource[], run: FixtureRun): PreviewResource[] {
  const secretInputsByUrn = new Map(run.resources.map(({ urn, secretInputs }) => [urn, secretInputs]));

  return resources.map((resource) => {
    const inputs = { ...resource.inputs };
    for (const key of secretInputsByUrn.get(resource.urn) ?? []) {
      if (key in inputs) inputs[key] = "[secret]";
    }
    return { ...resource, inputs };
  });
}

/** The secrets that the mock providers generated, the ACL tokens derived from them, and the secret outputs. */
function listSecrets(run: FixtureRun): string[] {
  const generated = [...run.secrets];
  const tokens = generated.filter((secret) => /^[0-9a-f]{32}$/.test(secret)).map(formatTokenUuid);
  const outputs = Object.values(run.outputs).flatMap(({ value, secret }) => (secret ? [value].flat().map(String) : []));

  // An unused secret output is the empty string, which would match everywhere.
  return [...new Set([...generated, ...tokens, ...outputs])].filter((secret) => secret !== "");
}

function parseResources(json: string, secrets: readonly string[]): PreviewResource[] {
  const findSecrets = createSearch(secrets);
  const mask = (text: string) =>
    findSecrets(text).reduce((masked, secret) => masked.replaceAll(secret, "[secret]"), text);
  const { resources } = JSON.parse(json) as { resources: PreviewResource[] };

  return resources.map((resource) => mapStrings(decodeInputs(resource), mask) as PreviewResource);
}

/** Turns embedded files into plain text: user data, the items of a contents folder, and the data of a Secret. */
function decodeInputs(resource: PreviewResource): PreviewResource {
  if (resource.type === ContentsSync.type) {
    const items = JSON.parse(String(resource.inputs.items)) as DeclaredItem[];
    const formatValue = (item: DeclaredItem): string => (item.file && maskLines(item)?.join("\n")) ?? "[secret]";
    const entries = items.map(
      (item) => [escapeControlCharacters(pathOf(item), ""), escapeControlCharacters(formatValue(item))] as const,
    );
    return { ...resource, inputs: Object.fromEntries(entries) };
  }

  const inputs = { ...resource.inputs };
  if (Array.isArray(inputs.userData)) inputs.userData = inputs.userData.join("\n");
  if (resource.type === "kubernetes:core/v1:Secret") {
    inputs.data = mapStrings(inputs.data, (text) => Buffer.from(text, "base64").toString());
  }
  return { ...resource, inputs };
}

/** Applies a function to every string in a JSON value. */
function mapStrings(value: unknown, transform: (text: string) => string): unknown {
  if (typeof value === "string") return transform(value);
  if (Array.isArray(value)) return value.map((entry) => mapStrings(entry, transform));
  if (value === null || typeof value !== "object") return value;

  return Object.fromEntries(Object.entries(value).map(([key, entry]) => [key, mapStrings(entry, transform)]));
}

function diffResources(golden: readonly PreviewResource[], current: readonly PreviewResource[]): ResourceDiff[] {
  const oldByUrn = new Map(golden.map((resource) => [resource.urn, resource]));
  const newByUrn = new Map(current.map((resource) => [resource.urn, resource]));
  const urns = [...new Set([...oldByUrn.keys(), ...newByUrn.keys()])].sort();

  return urns.flatMap((urn): ResourceDiff[] => {
    const before = oldByUrn.get(urn);
    const after = newByUrn.get(urn);
    if (!before) return [{ urn, change: "added", lines: [] }];
    if (!after) return [{ urn, change: "removed", lines: [] }];

    const lines = diffAsYaml(before, after);
    return lines.length === 0 ? [] : [{ urn, change: "changed", lines }];
  });
}

/** Returns the hunks of a unified diff, without its file headers. Empty if the resources are equal. */
function diffAsYaml(before: PreviewResource, after: PreviewResource): string[] {
  const toYaml = ({ options, inputs }: PreviewResource) => formatYaml({ options, inputs });
  const patch = createPatch("", toYaml(before), toYaml(after), "", "", { context: 1 });

  return patch.split("\n").filter((line) => /^[ +-](?![+-]{2} )/.test(line) || line.startsWith("@@"));
}
