import { parseInternalOssUrl } from "../../../../lib/alicloud/endpoints";
import { sendRequest } from "../../../../lib/util/http";
import { fail, Finding, ok, unknown } from "../../../report/finding";
import { CloudCheck, requireSettings } from "../context";
import { attemptEach } from "../findings";
import { listFiles } from "./mirror";
import { defineServersCheck, findInstance, ServersContext } from "./servers";

/** An internal OSS endpoint is left to the mirror check. */
export const releaseCheck: CloudCheck = defineServersCheck(
  "release",
  checkRelease,
  (_, { downloadMirror }) => parseInternalOssUrl(downloadMirror) === undefined,
);

async function checkRelease(context: ServersContext): Promise<Finding[]> {
  requireSettings(context, "downloadMirror", "downloadSha256", "version");
  const files = new Set(context.servers.flatMap((server) => listFiles(context, server)));

  return attemptEach([...files], async (file): Promise<Finding> => {
    const finding = await probeFile(context, file);
    if (finding.status !== "fail" || !(await isInstalled(context))) return finding;

    return { ...finding, status: "warn", message: `${finding.message}. Only a new server would need it` };
  });
}

async function probeFile({ settings: { downloadMirror, version } }: ServersContext, file: string): Promise<Finding> {
  const url = `${downloadMirror.replace(/\/$/, "")}/${file}`;
  const claim = `${downloadMirror} has Consul ${version}`;
  const reportUnknown = (reason: string): Finding =>
    unknown(
      `cannot tell from this machine whether ${claim}: ${reason}`,
      `Run \`curl -fIL ${url}\` on an instance in the VPC. If that works, pass --skip release.`,
    );

  try {
    const { statusCode } = await sendRequest({ url, method: "HEAD", headers: {}, followRedirects: true });
    if (statusCode === 200) return ok(claim);
    if (statusCode !== 404) return reportUnknown(`HTTP ${statusCode}`);

    return fail(`${url} does not exist`, `Set consul:version to a release that ${downloadMirror} has.`);
  } catch (error) {
    return reportUnknown((error as Error).message);
  }
}

async function isInstalled(context: ServersContext): Promise<boolean> {
  const instances = await Promise.all(context.servers.map((server) => findInstance(context, server)));
  return instances.every((instance) => instance?.tags["consul-version"] === context.settings.version);
}
