import { Change, isTokenRemoval } from "./change";
import { detectForge, Environment, fetchJson, requireVariable } from "./forge";

/** `allow-replacement` approves every change. */
export type Label = "allow-replacement" | "allow-token-removal";

export interface Approval {
  /** The label that approves the destructive changes, or the one to add. */
  readonly label: Label;
  readonly approved: boolean;
}

/** The fields of a GitHub pull request or a GitLab merge request that are used here. */
interface PullRequest {
  readonly labels: readonly (string | { readonly name: string })[];
  readonly state: string;
  readonly merged_at?: string | null;
}

/**
 * Finds the narrowest label that approves all destructive changes.
 * @param flags the labels that were passed as flags. The forge is queried only if they are not enough.
 */
export async function findApproval(
  changes: readonly Change[],
  flags: readonly Label[],
  env: Environment,
): Promise<Approval> {
  const destructive = changes.filter(({ destroys }) => destroys !== undefined);
  const narrowest = destructive.every(isTokenRemoval) ? "allow-token-removal" : "allow-replacement";
  if (destructive.length === 0) return { label: narrowest, approved: false };

  const findIn = (labels: readonly string[]): Label | undefined =>
    ([narrowest, "allow-replacement"] as const).find((label) => labels.includes(label));
  const label = findIn(flags) ?? findIn(await fetchLabels(env));
  return { label: label ?? narrowest, approved: label !== undefined };
}

/** The labels of the job's pull request, or of the one that merged its commit. None outside a pipeline. */
async function fetchLabels(env: Environment): Promise<string[]> {
  if (!env.GITLAB_CI && !env.GITHUB_ACTIONS) return [];

  const labels = (await fetchPullRequests(env)).flatMap((request) => request.labels);
  return labels.map((label) => (typeof label === "string" ? label : label.name));
}

async function fetchPullRequests(env: Environment): Promise<PullRequest[]> {
  const { kind, url, headers } = detectForge(env);
  const [collection, number] =
    kind === "gitlab" ? ["merge_requests", env.CI_MERGE_REQUEST_IID] : ["pulls", env.PULL_REQUEST];

  if (number) return [(await fetchJson(`${url}/${collection}/${number}`, { headers })) as PullRequest];

  const commit =
    kind === "gitlab"
      ? `repository/commits/${requireVariable(env, "CI_COMMIT_SHA")}`
      : `commits/${requireVariable(env, "GITHUB_SHA")}`;
  const requests = (await fetchJson(`${url}/${commit}/${collection}`, { headers })) as PullRequest[];

  // A request that was never merged may contain the same commit.
  return requests.filter(({ state, merged_at: mergedAt }) => state === "merged" || Boolean(mergedAt));
}
