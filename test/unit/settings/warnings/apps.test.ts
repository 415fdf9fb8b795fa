import { deepEqual, match } from "assert/strict";
import { stackConfig } from "../../../../cli/project/stack-file";
import { readSettings } from "../../../../settings/loading/load";
import { collectWarnings } from "../../../../settings/warnings/list";
import { applyToJson, Change } from "../../../support/program/setting-changes";

function listWarnings(change: Change): string[] {
  const config = stackConfig("prod");
  applyToJson(config, { "logins.namespaces": [], ...change });
  return collectWarnings(readSettings(config)).filter((warning) => /^consul:(apps|logins)/.test(warning));
}

describe("warnings about apps and logins", () => {
  const shop = { name: "shop", namespace: "shop", preset: "spring", services: ["shop-*"] };
  const spring = (name: string) => ({ name, namespace: "pay", preset: "spring" });
  const reads = (name: string, ...read: string[]) => ({ name, services: [name], kv: { read } });
  const writes = (name: string, ...write: string[]) => ({ name, services: [name], kv: { write } });

  const cases: Readonly<Record<string, readonly [Change, ...string[]]>> = {
    "teams with prefixes of their own": [{ apps: [shop, { name: "pay", services: ["pay-*"] }, spring("shopping")] }],
    "a tool that writes every service's configuration": [{ apps: [shop, { name: "ci", kv: { write: ["config/"] } }] }],
    "a pipeline and developers with exactly a team's configuration": [
      {
        apps: [
          shop,
          { name: "shop-config", kv: { write: ["config/shop-*"] } },
          { name: "shop-readers", kv: { read: ["config/shop-*"] } },
        ],
      },
    ],
    "a KV prefix that is wider than a team's configuration": [
      { apps: [shop, { name: "shop-config", kv: { write: ["config/shop*"] } }] },
      "consul:apps[shop-config].kv.write config/shop also covers config/shop-* of consul:apps[shop]",
    ],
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
    "the management service of the preset": [
      { apps: [spring("pay"), { name: "team", services: ["pay-*"] }] },
      "consul:apps[team].services pay-* also covers pay-management of consul:apps[pay]",
    ],
    "a service name in another case": [
      { apps: [spring("pay-ledger"), { name: "team", services: ["Pay-*"] }, { name: "old", services: ["PAY-OLD"] }] },
      "consul:apps[team].services Pay-* also covers pay-ledger of consul:apps[pay-ledger], PAY-OLD of consul:apps[old]",
    ],
    "a KV prefix in another case": [{ apps: [spring("payroll"), { name: "team", kv: { read: ["config/Pay*"] } }] }],
    "a KV prefix without a separator, outside config/": [
      { apps: [reads("pay", "secrets/pay"), reads("payroll", "secrets/payroll/"), writes("tax", "secrets/pay-tax/")] },
      "consul:apps[pay].kv.read secrets/pay also covers secrets/payroll/ of consul:apps[payroll], secrets/pay-tax/ of consul:apps[tax]",
    ],
    "a service's configuration that its entry lists too": [
      { apps: [reads("pay", "config/pay"), reads("payroll", "config/payroll/", "config/payroll,")] },
      "consul:apps[pay].kv.read config/pay also covers config/payroll/ of consul:apps[payroll]",
    ],
    "a folder around another entry's folder": [
      { apps: [writes("cart", "state/"), writes("pay", "state/pay/")] },
      "consul:apps[cart].kv.write state/ also covers state/pay/ of consul:apps[pay]",
    ],
    "keys that several entries list": [
      {
        apps: [
          reads("a", "config/application/", "config/application,", "shared/", "flags-"),
          reads("b", "config/application", "config/application,prod/", "shared/", "flags-"),
          writes("c", "config/application/c/", "shared/c/"),
        ],
      },
    ],
    "a grant on another entry's folder": [
      { apps: [writes("pay", "state/pay/", "state/pay/locks/"), reads("audit", "state/pay/", "state/pay/cards/")] },
    ],
    "a grant on a part of a team's keys": [
      { apps: [{ ...shop, kv: { write: ["state/shop-*"] } }, reads("edge", "state/shop-cart/", "config/shop-cart/")] },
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
