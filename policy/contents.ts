/** The part of `pulumi preview --json` that holds the program's messages. */
interface PreviewDigest {
  readonly diagnostics?: readonly { readonly message: string }[] | null;
}

const contentsMessage = /^\S*contents\S*: (\d+ (added|changed|removed)|no changes|check these files)/;

/** Whether a message, without its severity, is a part of the diff. */
export function isContentsMessage(message: string): boolean {
  return contentsMessage.test(message);
}

/** The masked diff and the warnings that a preview reports for the contents folders. Empty if there are none. */
export function extractContentsDiff(digest: unknown): string {
  const { diagnostics } = digest as PreviewDigest;
  const messages = (diagnostics ?? []).map(({ message }) => message.replace(/^(info|warning): /, "").trimEnd());
  return messages.filter(isContentsMessage).join("\n");
}

/** Counts deletions in the result of `extractContentsDiff`. Values are indented there, so none matches as a summary. */
export function countDeletions(diff: string): number {
  const summaries = diff.matchAll(/^\S*contents\S*: (?:\d+ \w+, )*(\d+) removed$/gm);
  return [...summaries].reduce((sum, [, count]) => sum + Number(count), 0);
}
