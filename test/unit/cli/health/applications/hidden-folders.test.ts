import { deepEqual, match } from "assert/strict";
import { queryHiddenFolders } from "../../../../../cli/health/applications/hidden-folders";
import type { ConsulClient, Send } from "../../../../../lib/consul/api/client";
import type { PlainSettings } from "../../../../../settings";
import { apps as appsSchema } from "../../../../../settings/blocks/apps";

const orders = { name: "orders", preset: "spring" };

/** @param folders in config/ @param catalog the registered services */
function query(apps: readonly object[], folders: readonly string[], catalog: readonly string[] = [], status = 200) {
  const keys = ["config/orders.yml", ...folders.map((folder) => `config/${folder}/`)];
  const services = Object.fromEntries(catalog.map((name) => [name, []]));
  const send: Send = (requests) =>
    Promise.resolve(
      requests.map((request) => ({
        request,
        status,
        text: JSON.stringify(request.path.startsWith("kv/") ? keys : services),
      })),
    );

  const settings = { apps: appsSchema.parse(apps) } as unknown as PlainSettings;
  return queryHiddenFolders([{ settings }], { send } as ConsulClient);
}

/** @returns such as `orders-prod: orders` */
async function summarize(...args: Parameters<typeof query>): Promise<string[]> {
  return (await query(...args)).map((line) => {
    const names = [...line.matchAll(/apps\[([\w-]+)/g)].map(([, name]) => name);
    return `${/config\/([^/]+)/.exec(line)?.[1]}: ${names.join(" ")}`;
  });
}

describe("the folders that status reports as hidden", () => {
  it("include a profile with another separator, with the setting to add", async () => {
    const [line = ""] = await query([orders], ["application", "orders", "orders-prod"]);

    match(
      line,
      /^"config\/orders-prod\/" has keys that consul:apps\[orders\] may not read.* add "config\/orders-prod\/" to its kv\.read/,
    );
  });

  const cases: Record<string, [apps: object[], folders: string[], expected: string[], catalog?: string[]]> = {
    "Spring's default separator": [[orders], ["application", "application,prod", "orders", "orders,prod"], []],
    "other separators": [[orders], ["orders::prod", "orders_prod"], ["orders::prod: orders", "orders_prod: orders"]],
    "a name that only starts like the service's": [[orders], ["ordersapi", "applications"], []],
    "a folder in kv.read": [[{ ...orders, kv: { read: ["config/orders-prod/"] } }], ["orders-prod"], []],
    "a folder in kv.write": [[{ ...orders, kv: { write: ["config/"] } }], ["orders-prod"], []],
    "a folder that a policy allows": [
      [{ ...orders, policy: 'key_prefix "config/orders-" { policy = "read" }' }],
      ["orders-prod"],
      [],
    ],
    "a folder that a policy denies": [
      [{ ...orders, policy: 'key_prefix "config/orders,prod/" { policy = "deny" }' }],
      ["orders,prod"],
      ["orders,prod: orders"],
    ],
    "another application's folders": [
      [orders, { name: "orders-api", preset: "spring" }],
      ["orders-api", "orders-api,prod", "orders-api-prod"],
      ["orders-api-prod: orders-api"],
    ],
    "the folder of a service in the catalog": [[orders], ["orders-api"], [], ["orders-api"]],
    "a team's prefix": [
      [{ name: "shop", services: ["shop-*"], preset: "spring" }],
      ["application-prod", "shop-cart-prod"],
      ["application-prod: shop"],
    ],
    "a shared profile": [
      [orders, { name: "billing", preset: "spring" }],
      ["application-prod"],
      ["application-prod: orders billing"],
    ],
    "a service that may not read the shared folder": [
      [{ name: "orders", services: ["orders"], kv: { read: ["config/orders/"] } }],
      ["application", "application,prod", "orders", "orders,prod"],
      ["orders,prod: orders"],
    ],
    "an entry that reads a folder but lists no service of that name": [
      [
        { name: "report", kv: { read: ["config/report/"] } },
        { name: "api", services: ["order-api"], kv: { read: ["config/order_api/"] } },
      ],
      ["order_api,prod", "report", "report,prod", "reports,prod"],
      ["order_api,prod: api", "report,prod: report"],
    ],
    "another default context": [
      [{ ...orders, kv: { read: ["config/common/"] } }],
      ["common", "common,prod"],
      ["common,prod: orders"],
    ],
    "an entry that also reads the folder of another's service": [
      [orders, { name: "audit", kv: { read: ["config/orders/"] } }],
      ["orders,prod", "orders-api"],
      ["orders,prod: audit"],
      ["orders-api"],
    ],
  };
  for (const [name, [apps, folders, expected, catalog]] of Object.entries(cases)) {
    it(`are right for ${name}`, async () => deepEqual(await summarize(apps, folders, catalog), expected));
  }

  it("are counted beyond 25", async () => {
    const names = Array.from({ length: 40 }, (_, number) => `service${number}`);
    const lines = await query(
      names.map((name) => ({ name, preset: "spring" })),
      names.map((name) => `${name}-prod`),
    );

    deepEqual(lines.slice(25), ["15 more folders in config/ are hidden from their applications"]);
  });

  it("are unknown if the keys cannot be listed", async () => {
    match((await query([orders], [], [], 500)).join(), /^cannot check whether applications may read/);
  });
});
