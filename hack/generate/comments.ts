// The comments that typical pull requests get, from the real Pulumi CLI and fake providers.

import { addPulumiToPath } from "../../test/support/engine/pulumi-cli";
import { getCommentFile, Repository, typicalPullRequests } from "../../test/support/engine/pull-requests";

/**
 * @returns contents by path
 * @throws ToolMissingError if this machine has no source for the Pulumi CLI or a provider
 */
export async function generateComments(): Promise<Map<string, string>> {
  await addPulumiToPath();
  const repository = await Repository.deploy();

  try {
    const comments = new Map<string, string>();
    for (const [name, pullRequest] of Object.entries(typicalPullRequests)) {
      const { comment, log } = await repository.check(pullRequest);
      if (comment === "") throw new Error(`the pull request ${name} got no comment:\n${log}`);
      comments.set(getCommentFile(name), comment);
    }
    return comments;
  } finally {
    repository.remove();
  }
}
