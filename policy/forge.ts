import { sendHttps, usesHttpsProxy } from "../lib/alicloud/https";

export type Environment = Readonly<Record<string, string | undefined>>;

/** The API of the GitHub repository or the GitLab project in which a job runs. */
interface Forge {
  readonly kind: "github" | "gitlab";
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
}

export function requireVariable(env: Environment, name: string): string {
  const value = env[name];
  if (!value) throw new Error(`${name} is not set`);
  return value;
}

/** @throws Error naming the required variable that is not set */
export function detectForge(env: Environment): Forge {
  const get = (name: string): string => requireVariable(env, name);

  if (env.GITLAB_CI) {
    return {
      kind: "gitlab",
      url: `${get("CI_API_V4_URL")}/projects/${get("CI_PROJECT_ID")}`,
      headers: { "PRIVATE-TOKEN": get("GITLAB_TOKEN") },
    };
  }
  return {
    kind: "github",
    url: `${get("GITHUB_API_URL")}/repos/${get("GITHUB_REPOSITORY")}`,
    headers: { authorization: `Bearer ${get("GITHUB_TOKEN")}`, accept: "application/vnd.github+json" },
  };
}

interface ForgeRequest {
  readonly method?: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
}

export async function fetchJson(url: string, init: ForgeRequest): Promise<unknown> {
  const request = `${init.method ?? "GET"} ${url}`;

  const { status, text } = await send(url, init).catch((cause: unknown) => {
    // fetch's own message is only "fetch failed".
    const reason = ((cause as Error).cause ?? cause) as Error;
    throw new Error(`${request}: ${reason.message}`, { cause });
  });
  if (status >= 300) throw new Error(`${request}: ${status} ${text.slice(0, 200)}`);

  return JSON.parse(text) as unknown;
}

async function send(url: string, init: ForgeRequest): Promise<{ status: number; text: string }> {
  const signal = AbortSignal.timeout(30_000);

  // fetch ignores HTTPS_PROXY.
  if (usesHttpsProxy(url)) {
    // GitHub rejects a request without a user agent.
    const headers = { "user-agent": "consul-alicloud", ...init.headers };
    const { statusCode, body } = await sendHttps({ url, method: "GET", ...init, headers, signal });
    return { status: statusCode, text: body.toString() };
  }

  const response = await fetch(url, { ...init, signal });
  return { status: response.status, text: await response.text() };
}
