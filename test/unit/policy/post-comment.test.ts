import { deepEqual, equal, rejects, throws } from "assert/strict";
import { createServer } from "http";
import { AddressInfo } from "net";
import { text as readText } from "stream/consumers";
import { detectCommentApi, upsertComment } from "../../../policy/post-comment";
import { formatMarker } from "../../../policy/report";

describe("the pull request comment", () => {
  interface RecordedRequest {
    method: string;
    path: string;
    token: string;
    body: string;
  }

  /** Runs a test against a fake GitHub or GitLab API that serves `comments` and records every request. */
  async function withFakeApi(
    comments: { id: number; body: string }[],
    test: (url: string, requests: RecordedRequest[]) => Promise<void>,
  ): Promise<void> {
    const requests: RecordedRequest[] = [];
    const server = createServer((request, response) => {
      void readText(request).then((body) => {
        const { method = "", url = "", headers } = request;
        const token = String(headers["private-token"] ?? headers.authorization);
        requests.push({ method, path: url, token, body });
        if (token.includes("wrong")) return response.writeHead(403).end("permission denied");

        const page = Number(new URL(url, "http://x").searchParams.get("page") ?? 1);
        return response.end(JSON.stringify(method === "GET" ? comments.slice((page - 1) * 100, page * 100) : {}));
      });
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));

    try {
      await test(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests);
    } finally {
      server.closeAllConnections();
      server.close();
    }
  }

  const getGithubApi = (url: string, token = "t") =>
    detectCommentApi({ GITHUB_API_URL: url, GITHUB_REPOSITORY: "team/consul", PULL_REQUEST: "7", GITHUB_TOKEN: token });
  const getGitlabApi = (url: string) =>
    detectCommentApi({
      GITLAB_CI: "true",
      CI_API_V4_URL: url,
      CI_PROJECT_ID: "3",
      CI_MERGE_REQUEST_IID: "9",
      GITLAB_TOKEN: "t",
    });

  const comment = `${formatMarker("prod")}\nnew`;
  const otherComments = Array.from({ length: 120 }, (_, i) => ({ id: i + 1, body: `I like ${formatMarker("prod")}` }));

  it("is added if there is none yet", async () => {
    await withFakeApi(otherComments.slice(0, 3), async (url, requests) => {
      equal(await upsertComment(comment, getGithubApi(url)), "added");

      deepEqual(
        requests.map(({ method, path }) => `${method} ${path}`),
        ["GET /repos/team/consul/issues/7/comments?per_page=100&page=1", "POST /repos/team/consul/issues/7/comments"],
      );
      deepEqual(JSON.parse(requests[1]?.body ?? ""), { body: comment });
      equal(requests[1]?.token, "Bearer t");
    });
  });

  it("is updated if an earlier run added it, even beyond the first page of comments", async () => {
    await withFakeApi([...otherComments, { id: 121, body: `${formatMarker("prod")}\nold` }], async (url, requests) => {
      equal(await upsertComment(comment, getGithubApi(url)), "changed");

      equal(requests.at(-1)?.method, "PATCH");
      equal(requests.at(-1)?.path, "/repos/team/consul/issues/comments/121");
    });
  });

  it("is separate for each stack", async () => {
    await withFakeApi([{ id: 1, body: `${formatMarker("dev")}\nold` }], async (url) => {
      equal(await upsertComment(comment, getGithubApi(url)), "added");
    });
  });

  it("is added on GitLab", async () => {
    await withFakeApi([], async (url, requests) => {
      equal(await upsertComment(comment, getGitlabApi(url)), "added");
      equal(requests.at(-1)?.path, "/projects/3/merge_requests/9/notes");
    });
  });

  it("is updated on GitLab", async () => {
    await withFakeApi([{ id: 5, body: `${formatMarker("prod")}\nold` }], async (url, requests) => {
      equal(await upsertComment(comment, getGitlabApi(url)), "changed");

      deepEqual(
        requests.map(({ method, path }) => `${method} ${path}`),
        [
          "GET /projects/3/merge_requests/9/notes?sort=asc&per_page=100&page=1",
          "PUT /projects/3/merge_requests/9/notes/5",
        ],
      );
    });
  });

  it("fails with the name of a missing environment variable", () => {
    throws(
      () => detectCommentApi({ GITHUB_API_URL: "x", GITHUB_REPOSITORY: "a/b", GITHUB_TOKEN: "t" }),
      /^Error: PULL_REQUEST is not set$/,
    );
    throws(() => detectCommentApi({ GITLAB_CI: "true" }), /^Error: CI_API_V4_URL is not set$/);
  });

  it("fails with the API's response if the token is rejected", async () => {
    await withFakeApi([], async (url) => {
      await rejects(upsertComment(comment, getGithubApi(url, "wrong")), /GET http.*: 403 permission denied/);
    });
  });
});
