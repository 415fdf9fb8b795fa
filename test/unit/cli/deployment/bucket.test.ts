import { deepEqual, equal, match, rejects } from "assert/strict";
import { readFileSync, statSync, writeFileSync } from "fs";
import { join } from "path";
import { Bucket } from "../../../../cli/deployment/bucket";
import { FakeBucket } from "../../../support/fakes/bucket";
import { useTempDirPerTest } from "../../../support/runner/temp-dir";

describe("the backup bucket", () => {
  const cloud = { region: "cn-hangzhou", accessKey: "test-id", secretKey: "test-secret" };
  const directory = useTempDirPerTest();
  let fake: FakeBucket;
  let bucket: Bucket;

  beforeEach(async () => {
    fake = new FakeBucket();
    const endpoint = await fake.listen();
    bucket = new Bucket({ name: "backups", prefix: "prod/", cloud, endpoint, serverEndpoint: undefined });
  });

  afterEach(() => {
    fake.stop();
  });

  it("lists every page of its prefix, or nothing", async () => {
    deepEqual(await bucket.list(), []);
    for (const key of ["prod/a", "prod/b", "prod/c", "prod/transfer/d", "dev/e"]) fake.put(key, Buffer.from("12"));

    deepEqual(
      await bucket.list(),
      ["a", "b", "c"].map((name) => ({ name, bytes: 2 })),
    );
  });

  it("uploads, downloads to a private file, and deletes the stored version", async () => {
    const [source, copy] = [join(directory, "source"), join(directory, "copy")];
    writeFileSync(source, "content");

    await bucket.upload("transfer/x", source);
    await bucket.download("transfer/x", copy);
    await bucket.remove("transfer/x");

    deepEqual([readFileSync(copy, "utf8"), statSync(copy).mode & 0o777, fake.objects.size], ["content", 0o600, 0]);
  });

  it("reads the key count if the upload had one", async () => {
    fake.put("prod/new", Buffer.alloc(1), "12");
    fake.put("prod/old", Buffer.alloc(1));

    equal(await bucket.readKeyCount("new"), 12);
    equal(await bucket.readKeyCount("old"), undefined);
  });

  it("signs URLs for the internal endpoint", async () => {
    const config = await bucket.signForServer("PUT", "a.snap", 12);

    match(
      config,
      /^url = "https:\/\/backups\.oss-cn-hangzhou-internal\.aliyuncs\.com\/prod\/a\.snap\?.*x-oss-signature=/,
    );
    match(config, /^header = "x-oss-meta-keys: 12"$/m);
  });

  it("names the missing permission, or the option for mainland China", async () => {
    fake.errorCode = "AccessDenied";
    await rejects(bucket.list(), /cannot list oss:\/\/backups\/prod\/: AccessDenied.* oss:ListObjects permission/);

    fake.errorCode = "PublicEndpointForbidden";
    await rejects(bucket.list(), /--oss-endpoint/);
  });
});
