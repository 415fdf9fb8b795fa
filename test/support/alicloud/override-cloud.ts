import type { Cloud } from "../../../lib/alicloud/cloud";

/** Returns a client that replaces some methods of `cloud`, and forwards the others. */
export function overrideCloud(cloud: Cloud, overrides: Partial<Cloud>): Cloud {
  return {
    machines: (...args) => cloud.machines(...args),
    findInstance: (id) => cloud.findInstance(id),
    run: (...args) => cloud.run(...args),
    storeUserData: (...args) => cloud.storeUserData(...args),
    readUserData: (id) => cloud.readUserData(id),
    power: (...args) => cloud.power(...args),
    listAllowedTypes: (id) => cloud.listAllowedTypes(id),
    readRenewal: (id) => cloud.readRenewal(id),
    listExistingDisks: (ids) => cloud.listExistingDisks(ids),
    ...overrides,
  };
}
