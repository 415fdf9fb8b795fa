import { throws } from "assert/strict";
import { parseResponse } from "../../../../lib/alicloud/rpc";

describe("parseResponse", () => {
  it("drops the request that a signature error quotes", () => {
    const Message =
      "Specified signature is not matched with our calculation. server string to sign is:POST&UserData%3Dsecret";
    const body = Buffer.from(JSON.stringify({ Code: "SignatureDoesNotMatch", Message, RequestId: "1" }));

    throws(() => parseResponse("host", { statusCode: 400, headers: {}, body }), {
      code: "SignatureDoesNotMatch",
      message: "Specified signature is not matched with our calculation. (HTTP 400, request ID 1)",
    });
  });
});
