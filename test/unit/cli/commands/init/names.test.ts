import { equal } from "assert/strict";
import { inferEnvironment } from "../../../../../cli/commands/init/names";

describe("the environment that init infers from a stack name", () => {
  const namesByEnvironment = {
    prod: ["prod", "shop-prod", "acme/shop_production.eu", "prod2", "shopProd", "SHOP-PRD-01", "cannon-prod"],
    staging: ["staging", "shop-staging", "staging2", "preprod", "shop-pre-prod"],
    dev: ["dev", "trial", "product-search", "nonprod", "shop-non-prod", "prod/sandbox"],
  };

  for (const [environment, names] of Object.entries(namesByEnvironment)) {
    for (const name of names) {
      it(`is ${environment} for ${name}`, () => {
        equal(inferEnvironment(name), environment);
      });
    }
  }
});
