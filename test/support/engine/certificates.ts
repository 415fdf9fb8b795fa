// Ages the certificates of a project's stack. The tls provider has no clock to set, and decides by the date in the state.

import { ok } from "assert/strict";
import { writeFileSync } from "fs";
import { join } from "path";
import { parseState } from "../../../components/pulumi/decrypted-state";
import { issueSelfSignedCert } from "../../../cli/local-cluster/certificates";
import { Project } from "./project";

interface StateFile {
  readonly deployment: { readonly resources: { urn: string; outputs?: object }[] };
}

const millisecondsPerHour = 3_600_000;

function exportState(project: Project): Promise<string> {
  return project.expectSuccess(`pulumi stack export -s ${project.stack} --show-secrets 2>/dev/null`);
}

async function setOutputs(project: Project, urnPattern: RegExp, outputs: object): Promise<void> {
  const state = JSON.parse(await exportState(project)) as StateFile;
  const resources = state.deployment.resources.filter(({ urn }) => urnPattern.test(urn));
  ok(resources.length > 0, `no resource matches ${String(urnPattern)}`);
  for (const resource of resources) resource.outputs = { ...resource.outputs, ...outputs };

  const file = join(project.backend, "edited-state.json");
  writeFileSync(file, JSON.stringify(state));
  await project.expectSuccess(`pulumi stack import -s ${project.stack} --file '${file}'`);
}

/** Changes when certificates expire according to the state. The date has the provider's format, as in China. */
export function setDaysLeft(project: Project, urnPattern: RegExp, days: number): Promise<void> {
  const localTime = new Date(Date.now() + (days * 24 + 8) * millisecondsPerHour);
  return setOutputs(project, urnPattern, { validityEndTime: localTime.toISOString().replace("Z", "456789+08:00") });
}

/** Deploys a really expired certificate for the only CA. The nodes keep their connections, as if time had passed. */
export async function expireCa(project: Project): Promise<void> {
  const urnPattern = /-trust-ca-\d+$/;
  const { inputs = {} } = parseState(await exportState(project)).find(({ urn }) => urnPattern.test(urn)) ?? {};
  const issuedAt = new Date(Date.now() - (Number(inputs.validityPeriodHours) + 24) * millisecondsPerHour);
  const { outputs } = await issueSelfSignedCert(inputs, issuedAt);

  // The date comes last, or the provider would reissue the certificate before any node has it.
  await setOutputs(project, urnPattern, { certPem: outputs.certPem });
  await project.expectSuccess(project.up);
  await setDaysLeft(project, urnPattern, -1);
}

/** Returns the ID of each key, request and certificate, by names such as `ca-key-1`. A replacement changes it. */
export async function readTlsIds(project: Project): Promise<Record<string, string | undefined>> {
  const resources = parseState(await exportState(project)).filter(({ type }) => type.startsWith("tls:"));
  return Object.fromEntries(resources.map(({ urn, id }) => [urn.replace(/.*-trust-/, ""), id]));
}
