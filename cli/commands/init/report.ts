import { canEncryptSystemDisk, isMainlandChina } from "../../../lib/alicloud/regions";
import { recommendedVersion } from "../../../lib/consul/versions/releases";
import { escapeControlCharacters, shellQuote } from "../../../lib/util/escape";
import { formatCommand, formatDocsPath, formatUpCommand } from "../../../lib/util/hints";
import { formatTable, showProgress } from "../../framework/output";
import { StackFile } from "./create";
import { InitOptions, Plan } from "./model";
import { NewStack } from "./names";
import { Pipelines } from "./pipelines/plan";
import { formatInstallCommand, InstallCommand } from "./project";

/** The result of `init`, as `--json` prints it. */
export interface InitReport {
  readonly ok: true;
  readonly stacks: readonly StackFile[];
  readonly pipelines?: Pipelines | undefined;
  readonly region: string;
  readonly environment: string;
  readonly datacenter: string;
  readonly clusterId: string;
  readonly vpcId: string;
  readonly nodeCidrs: readonly string[];
  readonly podCidrs: readonly string[];
  readonly instanceType: string;
  readonly diskCategory: string;
  readonly imageId: string;
  readonly servers: readonly {
    readonly name: string;
    readonly zone: string;
    readonly vswitchId: string;
    readonly address: string;
    readonly systemDiskEncrypted: boolean;
  }[];
  readonly needsMirror: boolean;
  readonly warnings: readonly string[];
  /** The commands to run next, in order. */
  readonly next: readonly string[];
  /** The command that runs the stack's Consul release and settings on this machine. */
  readonly tryLocally: string;
}

export function buildReport(
  plan: Plan,
  stacks: InitReport["stacks"],
  warnings: readonly string[],
  next: readonly string[],
): InitReport {
  const { region, environment, datacenter, hardware } = plan;
  const { clusterId, vpcId, nodeCidrs, podCidrs } = plan.network;
  const { download, image } = listNeededMirrors(plan);

  const servers = plan.servers.map(({ name, vswitch: { id, zone }, address }) => {
    return { name, zone, vswitchId: id, address, systemDiskEncrypted: canEncryptSystemDisk(zone) };
  });
  const network = { clusterId, vpcId, nodeCidrs, podCidrs };
  const settings = { region, environment, datacenter, ...network, ...hardware, servers };
  const unqualifiedName = stacks[0]?.name.split("/").at(-1) ?? "";
  const tryLocally = formatCommand("start", `--check --stack ${unqualifiedName}`);
  return { ok: true, stacks, ...settings, needsMirror: download || image, warnings, next, tryLocally };
}

type Placement = Pick<Plan, "region" | "network" | "servers">;

/** @param install the command that installs what the project lacks, if anything */
export function listNextCommands(
  plan: Plan,
  stacks: readonly NewStack[],
  options: InitOptions,
  install: InstallCommand | undefined,
): string[] {
  return [
    ...listSetupCommands(stacks, options, install),
    ...stacks.flatMap((stack) => listMirrorCommands(plan, stack)),
    ...listDeployCommands(plan, stacks),
  ];
}

/** What `--files-only` leaves to the user. */
export function listSetupCommands(
  stacks: readonly NewStack[],
  { filesOnly, secretsProvider }: InitOptions,
  install: InstallCommand | undefined,
): string[] {
  if (!filesOnly) return [];

  const provider = secretsProvider === undefined ? "" : ` --secrets-provider=${shellQuote(secretsProvider)}`;
  return [
    ...(install ? [formatInstallCommand(install)] : []),
    ...stacks.map(({ ref }) => `pulumi stack init ${ref}${provider}`),
  ];
}

export function listDeployCommands(plan: Placement, stacks: readonly NewStack[]): string[] {
  return [
    ...stacks.flatMap((stack) => [formatDoctorCommand(plan, stack), formatUpCommand(stack.ref)]),
    ...stacks.slice(-1).map(({ ref }) => formatCommand("verify", ref)),
  ];
}

/** Which of Consul's default sources are out of reach. */
function listNeededMirrors({ region, servers, network }: Placement): { download: boolean; image: boolean } {
  const nodeVswitches = network.vswitches.filter(({ usedBy }) => usedBy.nodes);
  return {
    download: isMainlandChina(region) || servers.some(({ vswitch }) => vswitch.reachesInternet === false),
    image: isMainlandChina(region) || nodeVswitches.some(({ reachesInternet }) => reachesInternet === false),
  };
}

export function listMirrorCommands(plan: Placement, { ref, role }: NewStack): string[] {
  const { download, image } = listNeededMirrors(plan);
  const destinations = [
    ...(download && role !== "agents" ? ["--to oss://BUCKET/consul"] : []),
    ...(image && role !== "servers" ? ["--image REGISTRY/NAMESPACE"] : []),
  ];
  return destinations.length > 0 ? [formatCommand("mirror", `--stack ${ref} ${destinations.join(" ")}`)] : [];
}

function formatDoctorCommand(plan: Placement, { ref, role }: NewStack): string {
  const pullsFromMirror = listNeededMirrors(plan).image && role !== "servers";
  return formatCommand("doctor", pullsFromMirror ? `${ref} --pull-images` : ref);
}

export function formatReport(report: InitReport): string {
  const { stacks, servers, environment, datacenter, instanceType, diskCategory, imageId, needsMirror, next } = report;
  const summary = formatTable([
    ["datacenter", `${datacenter} (${environment})`],
    ["servers", `${instanceType}, ${diskCategory}, ${imageId}`],
    ...servers.map(({ name, zone, vswitchId, address }) => [name, `${address} in ${vswitchId} (${zone})`]),
    ["agents", `on the nodes of ${report.clusterId} (${report.nodeCidrs.join(", ")})`],
  ]);

  const lines = [
    `Wrote ${stacks.map(({ file }) => file).join(" and ")}.`,
    "",
    ...summary.map((line) => `  ${line}`),
    "",
    ...(report.pipelines ? [describePipelines(report.pipelines), ""] : []),
    needsMirror
      ? "This network cannot rely on Docker Hub or HashiCorp's release site. `mirror` copies what the stack needs to your\n" +
        "own bucket and registry, and writes the settings. First set the bucket's policy and run `docker login`\n" +
        `(${formatDocsPath("operations/mainland-china.md")}):`
      : "Next:",
    "",
    ...next.map((command) => `  ${command}`),
    "",
    ...(environment === "dev" ? [] : describeAlerts(report)),
    `This project's tests have not run on Consul ${recommendedVersion}. To try it on this machine with these settings:`,
    "",
    `  ${report.tryLocally}`,
  ];
  return `${escapeControlCharacters(lines.join("\n"))}\n`;
}

/** Not one of the next commands, because it asks for a URL. */
function describeAlerts({ stacks: [serversStack] }: InitReport): string[] {
  return [
    `To be notified of failures, set a chat bot's webhook before you deploy (${formatDocsPath("operations/alerts.md")}):`,
    "",
    `  pulumi config set -s ${serversStack?.name} --secret --path consul:alerts.webhookUrl`,
    "",
  ];
}

export function describePipelines({ files, stacks, offlinePreview }: Pipelines): string {
  return [
    `Wrote ${files.map(({ file }) => file).join(" and ")}.`,
    `Every merge deploys ${stacks.join(", then ")}.`,
    offlinePreview
      ? "Pull requests get an offline preview. On GitHub Free, any branch of a private repository can still read secrets."
      : "A pull request's preview can read the management token, so a person must approve it. In a private repository,\n" +
        "that needs GitHub Enterprise or GitLab Premium. On another plan, delete these files and write them with " +
        "--offline-preview.",
    `Give the jobs their credentials before you push: ${formatDocsPath("operations/pipelines.md")}`,
  ].join("\n");
}

export function showWarnings(warnings: readonly string[]): void {
  for (const warning of warnings) showProgress(`warning: ${escapeControlCharacters(warning)}`);
}

/** For `--dry-run`. Each file becomes a YAML document. */
export function formatFiles(files: readonly Omit<StackFile, "name">[]): string {
  return files.map(({ file, content }) => `# ${file}\n${content}`).join("---\n");
}
