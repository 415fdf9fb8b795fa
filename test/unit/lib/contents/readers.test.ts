import { equal, match } from "assert/strict";
import { createReaderCheck, ReaderSettings } from "../../../../lib/contents/defects/readers";
import { listRelatedStacks } from "../../../../settings/loading/related-stacks";
import { writeFiles } from "../../../support/project/files";
import { useTempDir } from "../../../support/runner/temp-dir";

const cart = { name: "cart", preset: "spring" };
const check = (key: string, ...others: ReaderSettings[]) => createReaderCheck([{ apps: [cart] }, ...others])(key);

describe("the warning about a key that no application can read", () => {
  const directory = useTempDir();

  it("names a misspelled folder, and the folder of a profile", () => {
    match(check("config/crat/data") ?? "", /can read config\/crat\/\. Check the name/);
    match(check("config/cart-prod/data") ?? "", /use config\/cart,prod\/$/);
    match(check("config/application-prod/db/url") ?? "", /use config\/application,prod\/$/);
  });

  it("leaves out what the preset covers, and what is not in a folder of Spring", () => {
    for (const key of ["config/cart/data", "config/cart,prod/data", "config/application/data", "config/a", "a/b/c"]) {
      equal(check(key), undefined, key);
    }
  });

  it("needs an application with the preset", () => {
    equal(createReaderCheck([{}, { apps: [{ name: "cart" }] }])("config/orders/data"), undefined);
  });

  const readers: Record<string, ReaderSettings> = {
    "a prefix of services": { apps: [{ ...cart, services: ["ord*"] }] },
    "kv.read": { apps: [{ name: "a", kv: { read: ["config/"] } }] },
    "kv.write": { apps: [{ name: "a", kv: { write: ["config/orders/"] } }] },
    "a policy": { apps: [{ name: "a", policy: 'key_prefix "config/orders" { policy = "read" }' }] },
    "a login": { logins: { namespaces: [{ serviceAccounts: ["orders"], preset: "spring" }] } },
  };
  for (const [name, config] of Object.entries(readers)) {
    it(`counts ${name}, also in the agents' stack`, () => {
      writeFiles(directory, { "Pulumi.agents.yaml": { config: { ...config, serversStack: "prod" } } });
      equal(check("config/orders/data", ...listRelatedStacks(directory, "prod", {})), undefined);
    });
  }

  it("is not silenced by a policy for services", () => {
    const apps = [{ name: "a", policy: 'service_prefix "" { policy = "read" }' }];
    match(check("config/orders/data", { apps }) ?? "", /can read/);
  });
});
