// The stack keeps whatever someone attaches to the anonymous token, although every request without a token then has it.

import { anonymousAccessor } from "../../../lib/consul/acl/objects";
import { ListedToken, listPermissions } from "../../../lib/consul/acl/ownership";
import { parseResponse } from "../../../lib/consul/api/client";
import { formatNames } from "../../../lib/util/names";
import type { Deployment } from "../../deployment/deployment";
import type { AddOnHealth } from "../add-ons/add-ons";

/** No rule names this segment, so only one for all names matches it. */
const anyName = "\0";

const writeChecks = [
  { Resource: "acl", action: "create tokens" },
  { Resource: "operator", action: "remove servers" },
  { Resource: "keyring", action: "replace the gossip key" },
  { Resource: "key", Segment: anyName, action: "write every key" },
  { Resource: "service", Segment: anyName, action: "register any service" },
  { Resource: "node", Segment: anyName, action: "deregister any node" },
];

/** Never rejects. Narrower access may be intended, so it is only a to-do. */
export async function queryAnonymousAccess({
  consul,
  settings,
}: Pick<Deployment, "consul" | "settings">): Promise<AddOnHealth> {
  if (settings.migration !== undefined || settings.servers?.platform === "existing") return { problems: [], toDo: [] };

  try {
    const body = JSON.stringify(writeChecks.map(({ Resource, Segment }) => ({ Resource, Segment, Access: "write" })));
    const responses = await consul.send([
      { method: "GET", path: `acl/token/${anonymousAccessor}` },
      { method: "POST", path: "internal/acl/authorize", body, token: "anonymous" },
    ]);
    const [token, decisions] = responses.map(parseResponse) as [ListedToken, { Allow: boolean }[]];

    const added = listPermissions(token).filter((permission) => permission !== "policy discovery");
    const actions = writeChecks.filter((_, i) => decisions[i]?.Allow).map(({ action }) => action);
    const cause =
      added.length > 0 ? `the anonymous token has the ${formatNames(added)}` : "the policy discovery has other rules";

    if (actions.length > 0) {
      return {
        problems: [`anyone without a token can ${actions.join(", ")}, because ${cause}. Remove that access`],
        toDo: [],
      };
    }
    return {
      problems: [],
      toDo: added.length > 0 ? [`${cause}. Check that anyone without a token may have that access`] : [],
    };
  } catch (error) {
    return { problems: [], toDo: [`cannot check the access of requests without a token: ${(error as Error).message}`] };
  }
}
