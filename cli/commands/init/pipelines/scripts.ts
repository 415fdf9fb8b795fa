import { packaged } from "../../../../lib/util/hints";
import { getStackName, PipelineArgs } from "./model";

// The scripts are the same on every forge. Each is a list of shell commands, and stops at the first one that fails.

export type Script = readonly string[];

/** Runs in the directory of the lockfile. */
export function listInstallCommands({ installation, pnpmVersion }: PipelineArgs): Script {
  const installPnpm = pnpmVersion === undefined ? [] : [`npm install --global pnpm@${pnpmVersion}`];
  return [...installPnpm, installation.command.join(" ")];
}

function formatCli({ installation: { command } }: PipelineArgs): string {
  if (!packaged) return "node cli/bin.js";

  // With --no, npx never downloads another package of this name.
  return command[0] === "pnpm" ? "pnpm exec consul-alicloud" : "npx --no consul-alicloud";
}

/** The tasks that need the stack's credentials. Each starts with the commands of `listConnectCommands`. */
export function listTasks(args: PipelineArgs): Record<"preview" | "deploy" | "maintain", Script> {
  const cli = formatCli(args);
  // In a workspace, the package may be installed in a parent directory.
  const findPolicyPack = packaged
    ? [`policy=$(node -p 'path.dirname(require.resolve("consul-alicloud/dist/policy"))')`]
    : [];
  const policyPack = packaged ? '"$policy"' : "policy";

  return {
    preview: [
      `${cli} preview "$STACK" --live --comment || failed=1`,
      // The skipped checks need write access.
      `${cli} doctor "$STACK" --allow-unknown --skip dry-run --skip kubernetes-permissions`,
      'exit "${failed:-0}"',
    ],
    deploy: [
      `${cli} preview "$STACK" --live`,
      ...findPolicyPack,
      `pulumi up --stack "$STACK" --yes --non-interactive --suppress-outputs --policy-pack ${policyPack}`,
    ],
    maintain: [
      // A merged patch release is for the deploy job, where a reviewer can reject it.
      `${cli} due "$STACK" --apply --no-patches || failed=1`,
      // A node that is starting, or a server that someone restarts, is no reason to notify anyone.
      `${cli} status "$STACK" || { sleep 180; ${cli} status "$STACK"; }`,
      'exit "${failed:-0}"',
    ],
  };
}

export function listOfflineCommands(args: PipelineArgs): Script {
  return args.stacks.map((ref) => `${formatCli(args)} preview --stack=${getStackName(ref)}`);
}

/** Prepares the variables with which Pulumi finds the stack and opens its state. */
export function listConnectCommands({ stacks, projectFile }: PipelineArgs): Script {
  const qualified = stacks.filter((ref) => ref.includes("/")).map((ref) => `  ${getStackName(ref)}) STACK=${ref} ;;`);
  const qualifyStack = qualified.length === 0 ? [] : [['case "$STACK" in', ...qualified, "esac"].join("\n")];

  const exportOssCredentials = `# Pulumi reaches state in OSS through the S3 API, which takes its credentials from other variables.
case "\${PULUMI_BACKEND_URL:-$(cat ${projectFile})}" in
  *s3://*endpoint=*)
    if [ -z "\${AWS_ACCESS_KEY_ID:-}" ]; then
      export AWS_ACCESS_KEY_ID="\${ALIBABA_CLOUD_ACCESS_KEY_ID:-}"
      export AWS_SECRET_ACCESS_KEY="\${ALIBABA_CLOUD_ACCESS_KEY_SECRET:-}"
      export AWS_SESSION_TOKEN="\${ALIBABA_CLOUD_SECURITY_TOKEN:-}"
    fi
    ;;
esac`;

  return [...qualifyStack, exportOssCredentials];
}

export function indentLines(commands: Script, spaces: number): string {
  return commands.join("\n").replace(/^/gm, " ".repeat(spaces));
}
