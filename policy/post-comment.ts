import { detectForge, Environment, fetchJson, requireVariable } from "./forge";

/** The comment endpoints of one GitHub pull request or GitLab merge request. */
interface CommentApi {
  /** Lists comments, oldest first. Ends with `?` or `&`, so that paging parameters can be appended. */
  readonly list: string;
  /** Returns the URL that updates a comment. */
  readonly edit: (id: number) => string;
  readonly editMethod: "PATCH" | "PUT";
  readonly headers: Readonly<Record<string, string>>;
}

const pageSize = 100;

/**
 * Detects GitHub Actions or GitLab CI from the environment, and returns its comment endpoints.
 * @throws Error naming the required variable that is not set
 */
export function detectCommentApi(env: Environment): CommentApi {
  const { kind, url, headers } = detectForge(env);

  if (kind === "gitlab") {
    const notesUrl = `${url}/merge_requests/${requireVariable(env, "CI_MERGE_REQUEST_IID")}/notes`;
    return { list: `${notesUrl}?sort=asc&`, edit: (id) => `${notesUrl}/${id}`, editMethod: "PUT", headers };
  }

  return {
    list: `${url}/issues/${requireVariable(env, "PULL_REQUEST")}/comments?`,
    edit: (id) => `${url}/issues/comments/${id}`,
    editMethod: "PATCH",
    headers,
  };
}

/** Updates the comment that starts with the same first line as `text`, or adds a comment if there is none. */
export async function upsertComment(text: string, api: CommentApi): Promise<"changed" | "added"> {
  const marker = text.split("\n")[0] ?? "";
  const payload = {
    headers: { ...api.headers, "content-type": "application/json" },
    body: JSON.stringify({ body: text }),
  };

  const commentId = await findComment(marker, api);
  if (commentId !== undefined) {
    await fetchJson(api.edit(commentId), { method: api.editMethod, ...payload });
    return "changed";
  }

  await fetchJson(api.list.split("?")[0] ?? "", { method: "POST", ...payload });
  return "added";
}

/** Returns the ID of the oldest comment that starts with `marker`. */
async function findComment(marker: string, { list, headers }: CommentApi): Promise<number | undefined> {
  for (let page = 1; ; page++) {
    const url = `${list}per_page=${pageSize}&page=${page}`;
    const comments = (await fetchJson(url, { headers })) as { id: number; body?: string }[];

    const match = comments.find(({ body }) => body?.startsWith(marker));
    if (match) return match.id;
    if (comments.length < pageSize) return undefined;
  }
}
