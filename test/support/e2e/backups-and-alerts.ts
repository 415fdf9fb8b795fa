/** Where the servers of `init`'s prod stack send their snapshots and alerts. */
import { ok } from "assert/strict";
import { readFileSync } from "fs";
import { createServer } from "https";
import { join } from "path";
import { parse } from "yaml";
import { createCertificate } from "../alicloud/certificate";
import { FakeBucket } from "../fakes/bucket";
import { FakeStorage } from "../fakes/storage";
import { WebhookReceiver } from "../fakes/webhook-receiver";
import { Defer } from "../runner/cleanup";
import { appendToImage, Network } from "../system/machine";
import { listenIn } from "../system/machine-services";
import { region } from "./account";
import { Stacks } from "./stacks";

/** Bound only inside the test network. */
const ossAddress = "100.100.2.149";

/** Serves a stack's bucket on its internal endpoint, for the instances' role. Call this before the first instance boots. */
export async function startSnapshotBucket(
  { sandbox }: Network,
  { workDir }: Stacks,
  stack: string,
  defer: Defer,
): Promise<FakeBucket> {
  const { config } = parse(readFileSync(join(workDir, `Pulumi.${stack}.yaml`), "utf8")) as {
    config: { "consul:backups"?: { bucket?: string } };
  };
  const name = config["consul:backups"]?.bucket;
  ok(name, `${stack} has no bucket`);

  const bucket = new FakeBucket({ bucket: name, region, credentials: FakeStorage.credentials });
  const host = `${name}.oss-${region}-internal.aliyuncs.com`;
  const certificate = await createCertificate([`oss-${region}-internal.aliyuncs.com`, host]);
  const server = createServer(certificate, bucket.serve);

  await sandbox.runInSandbox(`ip address add ${ossAddress}/32 dev lo`);
  server.listen(await listenIn(`/proc/${sandbox.pid}/ns/net`, ossAddress, 443));
  defer(() => server.close().closeAllConnections());

  appendToImage(sandbox, "/etc/hosts", `${ossAddress} ${host}\n`);
  appendToImage(sandbox, "/etc/ssl/certs/ca-certificates.crt", certificate.cert);
  return bucket;
}

/** Returns the command for the webhook from the output of `init` or from a page, with the answer to its prompt. */
export function formatSetWebhook(text: string, receiver: WebhookReceiver): string {
  const command = /pulumi config set .*webhookUrl$/m.exec(text)?.[0];
  ok(command, text);
  return `printf ${receiver.url}/json | ${command}`;
}
