import OpenApiClient, { $OpenApiUtil, OpenApiUtil } from "@alicloud/openapi-core";
import { deepEqual, equal, throws } from "assert/strict";
import { readFileSync } from "fs";
import { createCloudApi } from "../../../../lib/alicloud/api";
import { ackClusterId } from "../../../support/alicloud/account";
import { useFakeAlicloud } from "../../../support/alicloud/hooks";
import { validateRequest, validateResponse } from "../../../support/alicloud/metadata";
import { startFakeAlicloud } from "../../../support/alicloud/server";

// The other tests mean something only if the fake accepts what the vendor's client sends, and rejects what is wrong.
describe("the fake Alibaba Cloud account", function () {
  this.timeout(60_000);
  const getFake = useFakeAlicloud();

  it("signs like the example in Alibaba Cloud's documentation", () => {
    const params = {
      AccessKeyId: "testid",
      Action: "DescribeRegions",
      Format: "XML",
      SignatureMethod: "HMAC-SHA1",
      SignatureNonce: "3ee8c1b8-83d3-44af-a94f-4e0ad82fd6cf",
      SignatureVersion: "1.0",
      Timestamp: "2016-02-23T12:46:24Z",
      Version: "2014-05-26",
    };
    equal(OpenApiUtil.getRPCSignature(params, "GET", "testsecret"), "OLeaidS1JvxuMvnyHOwuJ+uX5qY=");
  });

  it("accepts the RPC and ROA requests of the vendor's own client", async () => {
    const { config, env, calls } = getFake();
    const { endpoint, accessKey: accessKeyId, secretKey: accessKeySecret, region } = config;
    const ca = readFileSync(env.SSL_CERT_FILE ?? "", "utf8");
    const client = new OpenApiClient(new $OpenApiUtil.Config({ endpoint, accessKeyId, accessKeySecret, ca }));
    const runtime = { readTimeout: 50_000, connectTimeout: 50_000 } as never;

    const rpc = new $OpenApiUtil.OpenApiRequest({ body: { RegionId: region, KeyPairName: "a b*é" } });
    await client.doRPCRequest("DescribeKeyPairs", "2014-05-26", "HTTPS", "POST", "AK", "json", rpc, runtime);

    const roa = new $OpenApiUtil.OpenApiRequest({ query: { PrivateIpAddress: "true" } });
    const [action, path] = ["DescribeClusterUserKubeconfig", `/k8s/${ackClusterId}/user_config`];
    await client.doROARequest(action, "2015-12-15", "HTTPS", "GET", "AK", path, "json", roa, runtime);

    deepEqual(
      calls.map(({ params }) => params),
      [
        { RegionId: region, KeyPairName: "a b*é" },
        { PrivateIpAddress: "true", id: ackClusterId },
      ],
    );
  });

  it("rejects requests that the vendor's models do not allow", () => {
    deepEqual(
      validateRequest("ecs:DescribeKeyPairs", { KeyName: "a", PageSize: "51", PageNumber: "x", "Tag.0.Key": "k" }),
      [
        "KeyName is not a parameter",
        "PageSize must be at most 50",
        "PageNumber must be a number",
        "Tag.0.Key is not a parameter",
        "RegionId is required",
      ],
    );
  });

  it("rejects responses that the vendor's models do not allow", () => {
    deepEqual(validateResponse("ecs:DescribeImages", { Images: { Image: [{ Size: "20", Imds: "v2" }] } }), [
      "response.Images.Image[0].Size must be a number",
      "response.Images.Image[0].Imds is not a field",
    ]);
  });

  it("fails a test that sent an invalid request, even if the client ignored the error", async () => {
    const other = await startFakeAlicloud();
    process.env.SSL_CERT_FILE = other.env.SSL_CERT_FILE;
    await createCloudApi(other.config)
      .call("vpc:DescribeVpcs")
      .catch(() => undefined);
    process.env.SSL_CERT_FILE = getFake().env.SSL_CERT_FILE;

    throws(() => other.stop(), /DescribeVpcs: RegionId is required/);
  });
});
