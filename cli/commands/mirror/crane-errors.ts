// Fixes for the errors of crane. ACR's rules are in docs/contributing/assumptions/cloud.md#mirrors-and-plugins.

import { isOnAcr } from "../../../lib/alicloud/acr";
import { getRegistryHost } from "../../../lib/kubernetes/pull-secret";

/** How Go's HTTP client reports a request that got no response. */
const connectionError = /\b(Get|Head|Post|Put|Patch) "http/;
const deniedError = /DENIED|UNAUTHORIZED|status code 40[13]/;
const missingError = /(MANIFEST|NAME)_UNKNOWN|status code 404/;

/** ACR's Personal Edition does not accept the attestations that newer versions of BuildKit add to an image. */
export function isAttestationRejected(error: string): boolean {
  return error.includes("unknown manifest class");
}

export function suggestReadFix(image: string, error: string): string {
  if (missingError.test(error)) return "The source has no such image. Check its name and version";
  if (deniedError.test(error)) return `Check the image's name, and \`docker login ${getRegistryHost(image)}\``;
  return suggestGeneralFix(image, error);
}

export function suggestWriteFix(image: string, error: string): string {
  if (isAttestationRejected(error)) return "The registry does not support this image's format. Use another registry";
  if (!deniedError.test(error) && !missingError.test(error)) return suggestGeneralFix(image, error);

  // A registry need not tell a missing repository from a missing permission.
  const host = getRegistryHost(image);
  const repository = image.replace(`${host}/`, "").replace(/:[^:]*$/, "");
  const acrNote = isOnAcr(image) ? ": a push does not create it by default in ACR's Enterprise Edition" : "";
  return `Check that the repository ${repository} exists${acrNote}. The user of \`docker login ${host}\` must be allowed to push to it`;
}

function suggestGeneralFix(image: string, error: string): string {
  const host = getRegistryHost(image);
  if (error.includes("x509:")) return `To trust another CA for ${host}, set SSL_CERT_FILE`;
  if (error.includes("TOOMANYREQUESTS")) return `Wait for the rate limit to end, or run \`docker login ${host}\``;
  if (!connectionError.test(error)) return "Fix this and run the command again";

  const acrNote = isOnAcr(image) ? ". In ACR's Enterprise Edition, the instance's access control must admit it" : "";
  return `Check that this host can reach ${host}${acrNote}`;
}
