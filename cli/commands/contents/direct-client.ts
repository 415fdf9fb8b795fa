// The connection of `contents` without a stack: to CONSUL_HTTP_ADDR, with the user's own token.

import { parseResponse, Request, Response, Send } from "../../../lib/consul/api/client";
import { ItemRef, pathOf } from "../../../lib/consul/kinds/model";
import { formatList } from "../../../lib/contents/format";
import { chunk } from "../../../lib/util/collections";
import { formatDocsPath } from "../../../lib/util/hints";
import { guardSend } from "../../deployment/leader";
import { ApiEndpoint, describeEndpoint, sendRequest } from "../../http-api/http-client";

/** Consul evaluates at most this many permissions in one request. */
const checksPerRequest = 64;

/** The variables that replace the options in the hints of a connection error. */
const variables: Readonly<Record<string, string>> = {
  "--ca-file": "CONSUL_CACERT",
  "--client-cert": "CONSUL_CLIENT_CERT",
  "--client-key": "CONSUL_CLIENT_KEY",
  "--tls-server-name": "CONSUL_TLS_SERVER_NAME",
};

export function createDirectSend(endpoint: ApiEndpoint): Send {
  const address = describeEndpoint(endpoint);

  const send: Send = async (requests) => {
    const responses: Response[] = [];
    for (const request of requests) {
      const { status, text } = await sendRequest(endpoint, request.path, request).catch((cause: unknown) => {
        const reason = (cause as Error).message.replace(/--[a-z-]+/g, (option) => variables[option] ?? option);
        throw new Error(`no response from ${address} (CONSUL_HTTP_ADDR): ${reason}`, { cause });
      });

      if (status === 403 && text.includes("ACL not found")) {
        throw new Error(`${address} does not know the token. Set CONSUL_HTTP_TOKEN to the current one`);
      }
      // A transaction leaves out what the token may not read, which would then look missing.
      if (request.path.startsWith("txn") && /"ResultsFilteredByACLs": ?true/.test(text)) {
        throw new Error("the token has just lost access to some keys. Run the command again for their names");
      }
      responses.push({ request, status, text });
    }
    return responses;
  };

  const message = `${address} has no leader. Tell its operators, who have ${formatDocsPath("runbooks/quorum-lost.md")}`;
  return guardSend(send, { connect: () => Promise.resolve([send]), waitMs: 5000, message });
}

/** @throws with their names if the token lacks this access to some keys. Write access includes read access. */
export async function assertAccess(send: Send, keys: readonly ItemRef[], access: "read" | "write"): Promise<void> {
  const requests = chunk(keys, checksPerRequest).map((batch): Request => {
    const checks = batch.map(({ name }) => ({ Resource: "key", Segment: name, Access: access }));
    return { method: "POST", path: "internal/acl/authorize", body: JSON.stringify(checks) };
  });
  const responses = await send(requests);
  const areAclsDisabled = responses.some(({ status, text }) => status === 401 && text.includes("ACL support disabled"));
  if (areAclsDisabled) return;

  const decisions = responses.flatMap((response) => parseResponse(response) as { Allow: boolean }[]);
  const denied = keys.filter((_, i) => decisions[i]?.Allow !== true);
  if (denied.length === 0) return;

  throw new Error(
    `the token may not ${access} these keys:\n${formatList(denied.map(pathOf), Infinity)}\nNothing was changed. Set ` +
      `CONSUL_HTTP_TOKEN to the token of an entry of consul:apps whose kv.${access} covers them, or list them in .consulignore`,
  );
}
