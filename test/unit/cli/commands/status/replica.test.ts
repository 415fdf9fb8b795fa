import { deepEqual, equal, match } from "assert/strict";
import { once } from "events";
import { createServer } from "http";
import { AddressInfo } from "net";
import {
  buildReplicaStatus,
  describeRecoveryPoint,
  findReplicaProblems,
  queryReplica,
  ReplicaListing,
} from "../../../../../cli/health/cluster/replica";
import { FakeCloud } from "../../../../../cli/offline/fake-cloud";
import { parseSettings } from "../../../../../settings";
import { readClusterArgs } from "../../../../support/program/cluster-args";
import { FakeBucket } from "../../../../support/fakes/bucket";

const now = new Date("2027-06-02T00:00:00Z");
const location = { url: "oss://second/prod/", region: "cn-shanghai" };

describe("queryReplica", () => {
  const backups = { bucket: "first", prefix: "prod/", replica: { region: "cn-shanghai", bucket: "second" } };
  const settings = parseSettings({ ...readClusterArgs("prod"), backups });
  const stack = { settings, cloud: { region: "cn-hangzhou", accessKey: "key", secretKey: "secret" } };
  let bucket: FakeBucket;
  let ossEndpoint: string;

  beforeEach(async () => {
    bucket = new FakeBucket();
    ossEndpoint = await bucket.listen();
  });
  afterEach(() => bucket.stop());

  it("finds the newest snapshot that a restore would use", async () => {
    deepEqual(await queryReplica(stack, { ossEndpoint }), { ...location, last: undefined });

    const keys = [
      "prod/20270601T001700Z-consul-1.snap",
      "prod/20270601T061700Z-consul-2.snap",
      "prod/20270601T070000Z-consul-2.safety.snap",
      "prod/20270601T080000Z-notes.txt",
      "prod/by-hand.snap",
      "prod/transfer/20270601T090000Z.snap",
      "other/20270601T100000Z-consul-1.snap",
    ];
    for (const key of keys) bucket.put(key, Buffer.from("snapshot"));

    const expected = { ...location, last: "2027-06-01T06:17:00.000Z" };
    deepEqual(await queryReplica(stack, { ossEndpoint }), expected);
    deepEqual(await queryReplica({ settings, cloud: { ...stack.cloud, ossEndpoint } }, {}), expected);
  });

  it("reports a missing permission", async () => {
    bucket.errorCode = "AccessDenied";
    match(
      (await queryReplica(stack, { ossEndpoint }))?.problem ?? "",
      /^cannot list oss:\/\/second\/.*oss:ListObjects/,
    );
  });

  it("gives up on a region that does not respond", async () => {
    const server = createServer();
    await once(server.listen(0, "127.0.0.1"), "listening");
    try {
      const silentEndpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
      const listing = await queryReplica(stack, { ossEndpoint: silentEndpoint }, 0.2);
      deepEqual(listing, { ...location, problem: "cannot list oss://second/prod/: no response within 0.2 seconds" });
    } finally {
      server.close().closeAllConnections();
    }
  });

  it("sends no request if ECS is a fake but OSS is not", async () => {
    const cloud = new FakeCloud({ names: [], version: "" });
    equal(await queryReplica({ settings, cloud: { ...stack.cloud, ossEndpoint } }, { cloud }), undefined);
  });
});

describe("findReplicaProblems", () => {
  const findProblems = (listing: Partial<ReplicaListing>, created = "2027-01-01T00:00:00Z") =>
    findReplicaProblems(
      buildReplicaStatus({ ...location, ...listing }, now),
      { everyHours: 6 },
      new Date(created),
      now,
    );

  it("tolerates one missed snapshot, but not two", () => {
    deepEqual(findProblems({ last: "2027-06-01T09:00:00Z" }), []);
    match(findProblems({ last: "2027-06-01T06:00:00Z" }).join(), /^the newest snapshot in \S+ is 18 hours old/);
  });

  it("reports an empty replica, unless the deployment is new", () => {
    match(findProblems({}).join(), /^no snapshot has reached oss:\/\/second\/prod\/ yet/);
    deepEqual(findProblems({}, "2027-06-01T23:00:00Z"), []);
  });

  it("does not call a replica stale if it could not be listed", () => {
    deepEqual(findProblems({ problem: "timeout" }), []);
    equal(describeRecoveryPoint({ ...location, problem: "timeout" }, now), undefined);
  });
});
