// Host names of Container Registry (ACR): docs/contributing/assumptions/cloud.md#mirrors-and-plugins.

/** The old Personal Edition, the new one, and the Enterprise Edition. The groups are the name and the region. */
const hostPatterns = [
  /^(registry(?:-intl)?)(?:-vpc)?(?=\.([a-z0-9-]+)\.aliyuncs\.com(?:\/|$))/,
  /^(crpi-[a-z0-9]+)(?:-vpc)?(?=\.([a-z0-9-]+)\.personal\.cr\.aliyuncs\.com(?:\/|$))/,
  /^([a-z0-9-]+-registry)(?:-vpc)?(?=\.([a-z0-9-]+)\.cr\.aliyuncs\.com(?:\/|$))/,
];

/** @param reference a registry or an image */
export function isOnAcr(reference: string): boolean {
  return hostPatterns.some((pattern) => pattern.test(reference));
}

/** A Personal Edition instance from September 2024 or later allows no anonymous pulls, even from a public repository. */
export function requiresLogin(reference: string): boolean {
  return isOnAcr(reference) && reference.startsWith("crpi-");
}

/** Leaves a reference to any other registry as it is. */
export function toPublicEndpoint(reference: string): string {
  const pattern = hostPatterns.find((candidate) => candidate.test(reference));
  return pattern ? reference.replace(pattern, "$1") : reference;
}

/** Leaves the reference as it is unless the registry is in this region. */
export function toVpcEndpoint(reference: string, region: string): string {
  const pattern = hostPatterns.find((candidate) => candidate.exec(reference)?.[2] === region);
  return pattern ? reference.replace(pattern, "$1-vpc") : reference;
}
