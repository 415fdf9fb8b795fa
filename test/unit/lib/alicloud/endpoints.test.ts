import { deepEqual } from "assert/strict";
import { getEndpoints } from "../../../../lib/alicloud/endpoints";
import { loadCloudConfig } from "../../../../settings";
import { useFakeAlicloud } from "../../../support/alicloud/hooks";

const products = ["ecs", "vpc", "sts", "cs", "bss"] as const;

describe("getEndpoints", function () {
  this.timeout(60_000);
  const getFake = useFakeAlicloud();

  it("uses the regional endpoints, and both billing sites", () => {
    deepEqual(
      products.map((product) => getEndpoints(product, { region: "eu-central-1" }).join(" ")),
      [
        "ecs.eu-central-1.aliyuncs.com",
        "vpc.eu-central-1.aliyuncs.com",
        "sts.eu-central-1.aliyuncs.com",
        "cs.eu-central-1.aliyuncs.com",
        "business.aliyuncs.com business.ap-southeast-1.aliyuncs.com",
      ],
    );
  });

  it("takes the billing site from the account type, not from the region", () => {
    const getBilling = (region: string, accountType: string) => getEndpoints("bss", { region, accountType });

    deepEqual(getBilling("cn-hangzhou", "International"), ["business.ap-southeast-1.aliyuncs.com"]);
    deepEqual(getBilling("eu-central-1", "Domestic"), ["business.aliyuncs.com"]);
  });

  it("prefers alicloud:endpoints to the environment, and ignores an empty entry", () => {
    const config = loadCloudConfig({ "alicloud:endpoints": '[{ "vpc": "v:1", "bssopenapi": " b:1 ", "cs": "" }]' });
    const fromEnv = getFake().config.endpoint;

    deepEqual(
      products.flatMap((product) => getEndpoints(product, config)),
      [fromEnv, "v:1", fromEnv, fromEnv, "b:1"],
    );
  });
});
