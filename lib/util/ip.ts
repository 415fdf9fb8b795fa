import { isIPv4 } from "net";

/** RFC 1918 and RFC 6598. */
const privateRanges = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"];

/** The first and last address of a CIDR block, as unsigned 32-bit integers. A plain address is treated as a /32. */
export function getAddressRange(cidr: string): [number, number] {
  const [address = "", prefixLength = "32"] = cidr.split("/");
  const first = address.split(".").reduce((sum, octet) => sum * 256 + Number(octet), 0);
  return [first, first + 2 ** (32 - Number(prefixLength)) - 1];
}

export function cidrContains(outer: string, inner: string): boolean {
  const [outerFirst, outerLast] = getAddressRange(outer);
  const [innerFirst, innerLast] = getAddressRange(inner);
  return outerFirst <= innerFirst && innerLast <= outerLast;
}

export function cidrsOverlap(a: string, b: string): boolean {
  return cidrContains(a, b) || cidrContains(b, a);
}

/** Whether every address of a CIDR block is in one of the others. */
export function isCovered(cidr: string, others: readonly string[]): boolean {
  const [first, last] = getAddressRange(cidr);

  let next = first;
  for (const [start, end] of others.map(getAddressRange).sort(([a], [b]) => a - b)) {
    if (start <= next) next = Math.max(next, end + 1);
  }
  return next > last;
}

/** Whether a string is a CIDR block with no host bits set, such as 10.16.0.0/16. */
export function isCidr(value: string): boolean {
  const [address = "", prefixLength = "", ...rest] = value.split("/");
  const isWellFormed = isIPv4(address) && /^([12]?\d|3[0-2])$/.test(prefixLength) && rest.length === 0;
  if (!isWellFormed) return false;

  const [first] = getAddressRange(address);
  return first % 2 ** (32 - Number(prefixLength)) === 0;
}

export function isPrivateCidr(cidr: string): boolean {
  return privateRanges.some((range) => cidrContains(range, cidr));
}

/** Whether a block is public and wider than /16, and therefore unlikely to belong to the user. */
export function isWidePublicCidr(cidr: string): boolean {
  return !isPrivateCidr(cidr) && Number(cidr.split("/")[1]) < 16;
}
