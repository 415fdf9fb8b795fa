/** The part of `pulumi preview --json` that holds the program's messages. */
interface PreviewDigest {
  readonly diagnostics?: readonly { readonly message: string }[] | null;
}

const contentsMessage = /^\S*contents\S*: (\d+ (added|changed|removed)|no changes)/;

/** Splits a message with warnings about files, so that each can be compared with those of the last update. */
export function splitFileWarnings(message: string): string[] {
  return /^\S*contents\S*: check these files:\n/.test(message) ? message.split("\n  ").slice(1) : [message];
}

/** The names of the items that a preview would change, without their indented values. The forge shows the files. */
export function extractContentsDiff(digest: unknown): string {
  const { diagnostics } = digest as PreviewDigest;
  const messages = (diagnostics ?? []).map(({ message }) => message.replace(/^(info|warning): /, "").trimEnd());
  const diffs = messages.filter((message) => contentsMessage.test(message));
  return diffs.join("\n").replace(/\n {4}[^\n]*/g, "");
}

/** Counts deletions in the result of `extractContentsDiff`. */
export function countDeletions(diff: string): number {
  const summaries = diff.matchAll(/^\S*contents\S*: (?:\d+ \w+, )*(\d+) removed$/gm);
  return [...summaries].reduce((sum, [, count]) => sum + Number(count), 0);
}
