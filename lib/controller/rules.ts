import { formatServiceWriteRule } from "../consul/acl/applications";
import { reservedServices } from "../consul/acl/logins";
import { buildReadOnlyRules } from "../consul/acl/objects";
import { listNamespaceServices, NamespaceConfig } from "./runtime/config";

/** The controller's ACL rules: it can change the services that those namespaces can register, and no others. */
export function buildControllerRules(namespaces: readonly NamespaceConfig[]): string[] {
  const services = [...new Set(namespaces.flatMap(listNamespaceServices))].sort();
  const reserved = services.includes("*") ? buildReadOnlyRules("service", reservedServices) : [];
  return [
    ...services.map((service) => formatServiceWriteRule(service)),
    ...reserved,
    'node_prefix "" { policy = "read" }',
  ];
}
