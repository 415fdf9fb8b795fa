/** Returns each PEM block whose label ends with `label`, without a byte order mark, indentation or carriage returns. */
export function findPemBlocks(text: string, label: string): string[] {
  const pattern = new RegExp(`-----BEGIN ([A-Z ]*${label})-----[^]*?-----END \\1-----`, "g");
  return (text.match(pattern) ?? []).map((block) => `${block.replace(/\s*[\r\n]\s*/g, "\n")}\n`);
}

/** Whether two bundles have a certificate in common. During a CA rotation, a bundle has two. */
export function shareCertificate(bundle: string, otherBundle: string): boolean {
  const others = findPemBlocks(otherBundle, "CERTIFICATE");
  return findPemBlocks(bundle, "CERTIFICATE").some((certificate) => others.includes(certificate));
}
