// A fake of the two OSS operations that `doctor` calls for the snapshot bucket: ListBuckets and GetBucketAcl.

import { once } from "events";
import { createServer, IncomingMessage } from "http";
import { AddressInfo } from "net";
import { formatOssError } from "../fakes/bucket";
import { Account } from "./account";

export async function startFakeOss(getAccount: () => Account): Promise<{ url: string; stop: () => void }> {
  const server = createServer((request, response) => {
    const bucket = getAccount().oss.contents?.[getBucketName(request)];
    if (bucket && request.method === "GET") {
      bucket.respond(request, Buffer.of(), response);
      return;
    }

    const [status, body] = respond(getAccount(), request);
    response.writeHead(status).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, stop: () => server.close().closeAllConnections() };
}

/** With an IP address as the endpoint, the SDK names the bucket in the Host header. */
function getBucketName({ headers }: IncomingMessage): string {
  return headers.host?.split(".")[0] ?? "";
}

function respond({ oss }: Account, request: IncomingMessage): [status: number, body: string] {
  const { searchParams } = new URL(request.url ?? "", "http://oss");

  if (searchParams.has("acl")) {
    const name = getBucketName(request);
    const exists = name in oss.buckets || oss.foreignBuckets.includes(name);
    if (oss.errors.GetBucketAcl !== undefined) return [403, formatOssError(oss.errors.GetBucketAcl)];
    return exists ? [403, formatOssError("AccessDenied")] : [404, formatOssError("NoSuchBucket")];
  }

  if (oss.errors.ListBuckets !== undefined) return [403, formatOssError(oss.errors.ListBuckets)];
  return [200, listBuckets(oss.buckets, searchParams.get("marker") ?? "")];
}

/** Returns one bucket on each page. */
function listBuckets(buckets: Readonly<Record<string, string>>, marker: string): string {
  const [name, next] = Object.keys(buckets)
    .filter((candidate) => candidate > marker)
    .sort();

  const page =
    name === undefined ? "" : `<Bucket><Name>${name}</Name><Location>oss-${buckets[name]}</Location></Bucket>`;
  const paging = next === undefined ? "" : `<IsTruncated>true</IsTruncated><NextMarker>${name}</NextMarker>`;
  return `<ListAllMyBucketsResult><Owner><ID>1</ID></Owner>${paging}<Buckets>${page}</Buckets></ListAllMyBucketsResult>`;
}
