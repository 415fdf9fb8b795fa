import { match } from "assert/strict";
import type { KubernetesContext } from "../../../../../cli/commands/doctor/kubernetes-context";
import { checkPermissions } from "../../../../../cli/commands/doctor/kubernetes-permissions";

describe("checkPermissions, for the permissions that applying tokens needs", () => {
  const agentStack = {
    cluster: { namespace: "consul" },
    agents: { platform: "kubernetes", extraConfig: {}, injection: { enabled: false } },
  };

  /** @returns the report for an identity without any permission, in a stack without objects */
  async function check(settings: object): Promise<string> {
    const api = () => Promise.resolve({ body: JSON.stringify({ status: { allowed: false } }) });
    const context = { api, objects: [], settings: { ...agentStack, ...settings } };

    const findings = await checkPermissions(context as unknown as KubernetesContext);
    return findings.map(({ message }) => message).join("\n");
  }

  it("needs none for a stack with its own servers, or without tokens", async () => {
    match(await check({ servers: { platform: "ecs" }, apps: [] }), /^this identity has the permissions/);
    match(await check({}), /^this identity has the permissions/);
  });

  it("needs pods/exec for an agent stack, and also Jobs to create the agents' token", async () => {
    match(await check({ apps: [] }), /^missing permissions in the namespace consul: (?!.*jobs).*pods\/exec/);
    match(await check({ servers: { platform: "existing", managementToken: "secret" } }), /pods\/exec.*jobs/);
  });
});
