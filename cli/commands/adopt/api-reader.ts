import { z } from "zod";
import { isIncompleteKeyringError } from "../../../lib/consul/members";
import { chunk } from "../../../lib/util/collections";
import { retry } from "../../../lib/util/poll";
import type { InspectionGap } from "./cluster";
import { ApiEndpoint, ApiResponse, sendRequest } from "../../http-api/http-client";

/** One question for Consul's ACL system. */
export interface AccessCheck {
  readonly Resource: string;
  readonly Segment: string;
  readonly Access: "read" | "write";
}

export const tokenHint = "the token is missing or lacks permissions (--token-file)";

/** Consul's limit on the number of checks in one authorization request. */
const maxAuthorizationBatch = 64;

/** There is no pause, because Consul has already waited for the member that did not respond. */
const retryOptions = { shouldRetry: isIncompleteKeyringError, maxAttempts: 3, intervalMs: 0, timeoutMs: Infinity };

const authorizationsSchema = z.array(z.object({ Allow: z.boolean() }));

/** Reads API endpoints, and records a gap instead of throwing if one is unavailable. */
export class ApiReader {
  readonly gaps: InspectionGap[] = [];

  constructor(readonly endpoint: ApiEndpoint) {}

  /** @param looksFiltered detects results that ACLs filtered without Consul reporting it */
  async read<T>(
    what: string,
    path: string,
    schema: z.ZodType<T>,
    looksFiltered: (data: T) => boolean = () => false,
  ): Promise<T | undefined> {
    try {
      const { data, filtered } = await retry(() => fetchJson(this.endpoint, path, schema), retryOptions);
      if (filtered || looksFiltered(data)) this.addGap(what, `results may be incomplete: ${tokenHint}`);
      return data;
    } catch (error) {
      this.addGap(what, (error as Error).message);
      return undefined;
    }
  }

  addGap(what: string, why: string): void {
    if (!this.gaps.some((gap) => gap.what === what && gap.why === why)) this.gaps.push({ what, why });
  }

  /** Asks Consul what a token may do, without doing it. Undefined if the query fails. */
  async authorize(token: string, checks: readonly AccessCheck[]): Promise<boolean[] | undefined> {
    const decisions: boolean[] = [];
    for (const batch of chunk(checks, maxAuthorizationBatch)) {
      const request = { body: JSON.stringify(batch), token };
      const response = await sendRequest(this.endpoint, "internal/acl/authorize", request).catch(() => undefined);
      if (response?.status !== 200) return undefined;

      const { data } = authorizationsSchema.safeParse(tryParseJson(response.text));
      if (data?.length !== batch.length) return undefined;
      decisions.push(...data.map(({ Allow }) => Allow));
    }
    return decisions;
  }
}

/** @throws with a short reason unless the response is successful and matches the schema */
export async function fetchJson<T>(
  endpoint: ApiEndpoint,
  path: string,
  schema: z.ZodType<T>,
): Promise<{ data: T; filtered: boolean }> {
  const response = await sendRequest(endpoint, path);

  // Consul reports an empty list of keys as 404.
  const isEmptyKeyList = response.status === 404 && path.startsWith("kv/") && response.text === "";
  if (response.status !== 200 && !isEmptyKeyList) throw new Error(describeHttpError(response));

  const result = schema.safeParse(isEmptyKeyList ? [] : tryParseJson(response.text));
  if (!result.success) throw new Error("unexpected response format");
  return { data: result.data, filtered: response.filtered };
}

/** A list that Go may encode as null. */
export function nullableList<T>(item: z.ZodType<T>): z.ZodType<T[]> {
  return z
    .array(item)
    .nullish()
    .transform((list) => list ?? []);
}

export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
}

function describeHttpError({ status, text }: ApiResponse): string {
  if (status !== 403) return `${status} ${text.trim().slice(0, 200)}`.trim();

  const permission = /lacks permission '([\w:]+)'/.exec(text)?.[1];
  return `403 permission denied${permission === undefined ? "" : ` (${permission})`}: ${tokenHint}`;
}
