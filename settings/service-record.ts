// The entries of the deployment record that say who may register which service.
import { listAppServices } from "../lib/consul/acl/applications";
import { matchesService } from "../lib/controller/runtime/config";
import type { Settings } from "./schema";

interface Holder {
  /** Such as `consul:apps[orders]`. Stored in the Pulumi state. */
  readonly key: string;
  readonly services: readonly string[];
}

const formatPrefix = ({ key }: Holder): string => `service ${key} `;

export function listServiceEntries(settings: Settings): string[] {
  return listHolders(settings).flatMap((holder) => holder.services.map((service) => formatPrefix(holder) + service));
}

/** Running pods stay ready without the permission, so nothing else would show the mistake until they are replaced. */
export function describeLostServices(deployed: readonly string[], settings: Settings): string[] {
  return listHolders(settings).flatMap((holder) => {
    const prefix = formatPrefix(holder);
    const lost = deployed
      .filter((entry) => entry.startsWith(prefix))
      .map((entry) => entry.slice(prefix.length))
      .filter((service) => !matchesService(holder.services, service));
    if (lost.length === 0) return [];

    return [
      `this update takes ${lost.join(", ")} out of the services of ${holder.key}. Unless its policy allows them, ` +
        "their heartbeats and registrations are denied: they leave discovery, and new pods may crash",
    ];
  });
}

function listHolders({ apps = [], logins }: Settings): Holder[] {
  const entries = logins?.namespaces ?? [];
  const namespaces = [...new Set(entries.map(({ namespace }) => namespace))];
  const listLoginServices = (name: string): string[] =>
    entries
      .filter(({ namespace }) => namespace === name)
      .flatMap(({ services, serviceAccounts }) => services ?? serviceAccounts);

  return [
    ...apps.map((app) => ({ key: `consul:apps[${app.name}]`, services: listAppServices(app) })),
    ...namespaces.map((name) => ({ key: `consul:logins.namespaces[${name}]`, services: listLoginServices(name) })),
  ];
}
