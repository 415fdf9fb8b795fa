import assert from "assert/strict";
import fc from "fast-check";
import { decodeFrame, encodeFrame, frameTypes } from "../../../../../cli/deployment/tunnels/session-frame";

// Both vectors were checked with Alibaba Cloud's client (docs/contributing/assumptions/cloud.md#cloud-assistant). It writes the first for
// this frame, and reads the same frame from the second, which adds the session ID "s-1" and the instance ID "i-23".
const hello = { type: frameTypes.output, payload: Buffer.from("hello") };
const withoutIds = Buffer.from("01000000312e303100000068e5cf8b01000001000000000000000500000068656c6c6f", "hex");
const withIds = Buffer.from(
  "01000000312e303103732d3104692d32330068e5cf8b01000001000000000000000500000068656c6c6f",
  "hex",
);

describe("Session Manager frames", () => {
  it("are encoded as Alibaba Cloud's client encodes them", () => {
    assert.deepEqual(encodeFrame(hello, 1, 1_700_000_000_000), withoutIds);
  });

  it("are decoded with and without a session ID and an instance ID", () => {
    assert.deepEqual(decodeFrame(withoutIds), hello);
    assert.deepEqual(decodeFrame(withIds), hello);
  });

  it("are ignored if the header is truncated", () => {
    for (let length = 0; length < withIds.length - hello.payload.length; length++) {
      assert.equal(decodeFrame(withIds.subarray(0, length)), undefined, `${length} bytes`);
    }
  });

  it("keep any payload", async () => {
    const keepsPayload = fc.property(fc.nat(5), fc.uint8Array(), fc.nat(), (type, bytes, sequence) => {
      const frame = { type, payload: Buffer.from(bytes) };
      assert.deepEqual(decodeFrame(encodeFrame(frame, sequence, 1)), frame);
    });
    await fc.assert(keepsPayload, { seed: 1 });
  });
});
