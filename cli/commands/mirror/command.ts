import { Command } from "@commander-js/extra-typings";
import { recommendedVersion } from "../../../lib/consul/versions/releases";
import { formatDocsPath } from "../../../lib/util/hints";
import { defineCommand, formatExamples } from "../../framework/command";
import { mirrorDefaults } from "./defaults";

const description = `Copy a Consul release and its container image to where your servers and nodes can reach them, then \
print the settings to use. HashiCorp's signature is verified before the release is written.

With --stack, copy everything that the stack needs, and write the settings to its stack file. The version, architecture, \
region, images and destinations then default to the stack's.

OSS credentials come from the environment as for the alicloud provider, registry credentials from \`docker login\`. See \
${formatDocsPath("operations/mainland-china.md")} for the bucket policy.`;

const examples = formatExamples([
  "consul-alicloud mirror --stack prod --to oss://example-mirror/consul --image registry.example.com/platform",
  `consul-alicloud mirror --stack prod --version ${recommendedVersion}`,
  `consul-alicloud mirror --version ${recommendedVersion} --to oss://example-mirror/consul --region cn-hangzhou`,
  `consul-alicloud mirror --version ${recommendedVersion} --image registry.example.com/platform`,
]);

export const mirrorCommand = defineCommand(
  () =>
    new Command("mirror")
      .summary("copy a Consul release and image to your own mirror")
      .description(description)
      .option("-s, --stack <stack>", "mirror what this stack needs, and edit its stack file")
      .option("--to <destination>", "oss://BUCKET/PREFIX, or a directory that you serve over HTTPS")
      .option("--image <registry>", "copy the image, for every architecture, to REGISTRY/consul:VERSION")
      .option("--with-cache", "with --image, also copy the node-local cache's image to REGISTRY/nginx:TAG")
      .option("--with-controller", "with --image, also copy the controller's image to REGISTRY/node:TAG")
      .option("--version <version>", "Consul version. Required without --stack")
      .option("--arch <arch>", `architecture of the instances, amd64 or arm64 (default: ${mirrorDefaults.arch})`)
      .option("--region <region>", "region of the bucket, such as cn-hangzhou")
      .option("--endpoint <url>", "OSS endpoint (default: https://oss-REGION.aliyuncs.com)")
      .option("--from <url>", "source of the release, which must still be signed by HashiCorp", mirrorDefaults.from)
      .option("--image-from <name>", "source of the image", mirrorDefaults.imageFrom)
      .option(
        "--cache-from <image>",
        `source of the cache's image, with its tag (default: ${mirrorDefaults.cacheFrom})`,
      )
      .option(
        "--controller-from <image>",
        `source of the controller's image, with its tag (default: ${mirrorDefaults.controllerFrom})`,
      )
      .addHelpText("after", examples),

  async ({ options, write }) => {
    const { mirror } = await import("./mirror");
    const { mirrorStack } = await import("./mirror-stack");
    const progress = (line: string) => console.error(line);

    const { stack } = options;
    const lines = stack === undefined ? await mirror(options, progress) : await mirrorStack(stack, options, progress);
    write(lines.map((line) => `${line}\n`).join(""));
    return 0;
  },
);
