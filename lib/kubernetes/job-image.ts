import { formatDocsPath } from "../util/hints";

export const imagePullFix = `Check that the nodes can reach the registry, that it has this image, and the registry credentials (${formatDocsPath("operations/mainland-china.md")})`;

export function isImagePullError(reason: string): boolean {
  return /^(ErrImage|ImagePull|InvalidImageName)/.test(reason);
}
