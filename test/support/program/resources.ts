import { RegisteredResource } from "../../../cli/offline/resource-recorder";
import { ProgramRun } from "../../../cli/offline/run-program";

/** Returns the resource with this Pulumi name, if the program registered one. */
export function findResource({ resources }: ProgramRun, name: string): RegisteredResource | undefined {
  return resources.find((resource) => resource.name === name);
}

/** @throws if the program registered no resource with this Pulumi name */
export function getResource(run: ProgramRun, name: string): RegisteredResource {
  const resource = findResource(run, name);
  if (resource) return resource;

  const available = run.resources.map((candidate) => candidate.name).join(", ");
  throw new Error(`resource ${name} not found; available resources: ${available}`);
}

/** @param kind the last part of a type token, such as Instance or DaemonSet */
export function listResources({ resources }: ProgramRun, kind: string): RegisteredResource[] {
  return resources.filter(({ type }) => type.endsWith(`:${kind}`));
}

export function decodeBase64(value: unknown): string {
  return Buffer.from(String(value), "base64").toString();
}

/** Returns the decoded `data` of a Kubernetes Secret. */
export function readSecretData(run: ProgramRun, name: string): Record<string, string> {
  const data = getResource(run, name).inputs.data as Record<string, string>;

  return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, decodeBase64(value)]));
}

/** An ACL object as the inputs of a Grants resource record it. */
interface RecordedGrant {
  readonly AccessorID?: string;
  readonly Name?: string;
  readonly Rules?: string;
}

export function listGrants(run: ProgramRun, name = "consul-access-grants"): RecordedGrant[] {
  return getResource(run, name).inputs.grants as RecordedGrant[];
}

/** The accessor IDs of the tokens that an update leaves valid. */
export function listValidAccessorIds(run: ProgramRun, name?: string): string[] {
  return listGrants(run, name).flatMap(({ AccessorID }) => AccessorID ?? []);
}
