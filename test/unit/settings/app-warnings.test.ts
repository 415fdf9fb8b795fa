import { deepEqual, match } from "assert/strict";
import { stackConfig } from "../../../cli/project/stack-file";
import { readSettings } from "../../../settings/load";
import { collectWarnings } from "../../../settings/warnings";
import { applyToJson, Change } from "../../support/program/setting-changes";

function listWarnings(change: Change): string[] {
  const config = stackConfig("prod");
  applyToJson(config, { "logins.namespaces": [], ...change });
  return collectWarnings(readSettings(config)).filter((warning) => /^consul:(apps|logins)/.test(warning));
}

describe("warnings about apps and logins", () => {
  const shop = { name: "shop", namespace: "shop", preset: "spring", services: ["shop-*"] };
  const spring = (name: string) => ({ name, namespace: "pay", preset: "spring" });

  const cases: Readonly<Record<string, readonly [Change, ...string[]]>> = {
    "teams with prefixes of their own": [{ apps: [shop, { name: "pay", services: ["pay-*"] }, spring("shopping")] }],
    "a tool that writes every service's configuration": [{ apps: [shop, { name: "ci", kv: { write: ["config/"] } }] }],
    "another entry's service": [
      { apps: [spring("shop-cart"), shop, spring("shop-list")] },
      "consul:apps[shop].services shop-* also covers shop-cart of consul:apps[shop-cart], shop-list of consul:apps[shop-list]",
    ],
    "another entry's longer prefix": [
      { apps: [shop, { name: "eu", services: ["shop-eu-*"] }] },
      "consul:apps[shop].services shop-* also covers shop-eu-* of consul:apps[eu]",
    ],
    "a name that Spring registers under the prefix": [
      { apps: [shop, { ...spring("cart"), services: ["shop_cart"] }] },
      "consul:apps[shop].services shop-* also covers shop-cart of consul:apps[cart]",
    ],
    "a service account that logs in": [
      { apps: [shop], "logins.namespaces": [{ namespace: "web", serviceAccounts: ["shop-web"] }] },
      "consul:apps[shop].services shop-* also covers shop-web of consul:logins.namespaces[web]",
    ],
    "a KV prefix without a separator": [
      { apps: [{ name: "pay", kv: { write: ["config/pay*"] } }, spring("payroll")] },
      "consul:apps[pay].kv.write config/pay also covers config/payroll/ of consul:apps[payroll]",
    ],
  };

  for (const [name, [change, ...expected]] of Object.entries(cases)) {
    it(`${expected.length > 0 ? "report an" : "report no"} overlap for ${name}`, () => {
      deepEqual(
        listWarnings(change).map((warning) => warning.replace(/\. Unless.*/, "")),
        expected,
      );
    });
  }

  it("report a drainSeconds that nothing uses", () => {
    const apps = [{ ...spring("a"), drainSeconds: 40 }];

    deepEqual(listWarnings({ apps, "agents.controller": { enabled: true } }), []);
    match(listWarnings({ apps: [{ name: "a", drainSeconds: 40 }] }).join(), /apps\[a\]\.drainSeconds 40 has no effect/);
  });
});
