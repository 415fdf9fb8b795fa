/** The part of `pulumi preview --json` that holds the program's messages. */
interface Digest {
  readonly diagnostics?: readonly { readonly message: string }[] | null;
}

const contentsMessage = /^\S*contents\S*: (\d+ (added|changed|removed)|no changes|check these files)/;

/** The masked diff and the warnings that a preview reports for the contents folders. Empty if there are none. */
export function contentsChange(digest: unknown): string {
  const { diagnostics } = digest as Digest;
  const messages = (diagnostics ?? []).map(({ message }) => message.replace(/^(info|warning): /, "").trimEnd());
  return messages.filter((message) => contentsMessage.test(message)).join("\n");
}

/** The number of deletions in the result of `contentsChange`. Values are indented there, and cannot imitate a summary. */
export function countDeletions(change: string): number {
  const summaries = change.matchAll(/^\S*contents\S*: (?:\d+ \w+, )*(\d+) removed$/gm);
  return [...summaries].reduce((sum, [, count]) => sum + Number(count), 0);
}
