import { once } from "events";
import { createServer } from "http";
import { AddressInfo } from "net";
import { json } from "stream/consumers";

/** One pull request, served in the formats of both GitHub and GitLab. */
export interface FakeForge {
  labels: string[];
  merged: boolean;
  comments: string[];
  /** The variables of a job for the pull request, or for its commit on the default branch. */
  getEnv(kind: "github" | "gitlab", event: "pull request" | "push"): Record<string, string>;
  stop(): void;
}

export async function startFakeForge(): Promise<FakeForge> {
  const server = createServer((request, response) => {
    const { method = "", url = "", headers } = request;
    if (headers.authorization !== "Bearer token" && headers["private-token"] !== "token") {
      response.writeHead(401).end("Bad credentials");
      return;
    }

    void (method === "GET" ? Promise.resolve({}) : json(request)).then((payload) => {
      const result = respond(forge, `${method} ${url.replace(/\?.*/, "")}`, payload as { body: string });
      response.writeHead(result === undefined ? 404 : 200).end(JSON.stringify(result));
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

  const forge: FakeForge = {
    labels: [],
    merged: false,
    comments: [],
    getEnv(kind, event): Record<string, string> {
      const number = event === "push" ? "" : "7";
      const github = { GITHUB_API_URL: url, GITHUB_REPOSITORY: "a/b", GITHUB_SHA: "abc", GITHUB_TOKEN: "token" };
      const gitlab = { CI_API_V4_URL: url, CI_PROJECT_ID: "3", CI_COMMIT_SHA: "abc", GITLAB_TOKEN: "token" };

      // The tests themselves may run on GitLab.
      return kind === "github"
        ? { ...github, GITHUB_ACTIONS: "true", GITLAB_CI: "", PULL_REQUEST: number }
        : { ...gitlab, GITLAB_CI: "true", CI_MERGE_REQUEST_IID: number, CI_MERGE_REQUEST_SOURCE_BRANCH_SHA: "" };
    },
    stop() {
      server.closeAllConnections();
      server.close();
    },
  };
  return forge;
}

function respond({ labels, merged, comments }: FakeForge, route: string, { body }: { body: string }): unknown {
  const mergeRequest = { labels, state: merged ? "merged" : "opened" };
  const pullRequest = {
    labels: labels.map((name) => ({ name })),
    state: merged ? "closed" : "open",
    merged_at: merged ? "2026-01-01T00:00:00Z" : null,
  };

  switch (route) {
    case "GET /repos/a/b/pulls/7":
      return pullRequest;
    case "GET /repos/a/b/commits/abc/pulls":
      return [pullRequest];
    case "GET /projects/3/merge_requests/7":
      return mergeRequest;
    case "GET /projects/3/repository/commits/abc/merge_requests":
      return [mergeRequest];
    case "GET /repos/a/b/issues/7/comments":
    case "GET /projects/3/merge_requests/7/notes":
      return comments.map((text, index) => ({ id: index + 1, body: text }));
    case "POST /repos/a/b/issues/7/comments":
    case "POST /projects/3/merge_requests/7/notes":
      return { id: comments.push(body) };
    case "PATCH /repos/a/b/issues/comments/1":
    case "PUT /projects/3/merge_requests/7/notes/1":
      comments[0] = body;
      return { id: 1 };
    default:
      return undefined;
  }
}
