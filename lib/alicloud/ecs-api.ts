import { randomUUID } from "crypto";
import { setTimeout as sleep } from "timers/promises";
import { Command, renderInstanceCommand } from "../consul/commands";
import { CommandResult, Host } from "../transport/transport";
import { assistantOfflineMessage, Cloud, MustBeStoppedError, PowerAction } from "./cloud";
import { CloudConfig } from "./config";
import { createEcsClient, EcsClient, InvocationResult } from "./ecs-client";
import { RpcError, RpcParams } from "./rpc";

const defaultTimeoutSeconds = 120;

/** How long to wait for a command's result after the command's own timeout. */
const resultGraceSeconds = 30;

/** RunCommand's limit on the length of a base64-encoded command. */
const maxCommandLength = 18 * 1024;

const powerActions = { reboot: "RebootInstance", stop: "StopInstance", start: "StartInstance" } as const;

const unfinishedStatuses = ["Pending", "Running", "Scheduled", "Stopping"];

/** Implements `Cloud` with the ECS API and Cloud Assistant. */
export function ecsApi(config: CloudConfig): Cloud {
  const client = createEcsClient(config);
  const { region } = config;
  return {
    machines: (vpcId, { key, value }) =>
      listInstances(client, { RegionId: region, VpcId: vpcId, Tag: [{ Key: key, Value: value }] }),
    run: (ids, command, timeoutSeconds = defaultTimeoutSeconds) =>
      runCommand(client, region, ids, command, timeoutSeconds),
    storeUserData: (id, userData) => storeUserData(client, id, userData),
    power: (id, action) => requestPowerAction(client, id, action),
  };
}

async function listInstances(client: EcsClient, filter: RpcParams): Promise<Host[]> {
  const instances: Host[] = [];
  let nextToken: string | undefined;
  do {
    const page = await client("DescribeInstances", { ...filter, MaxResults: 100, NextToken: nextToken });
    for (const { InstanceId = "", InstanceName = "", Status = "" } of page.Instances?.Instance ?? []) {
      instances.push({ id: InstanceId, name: InstanceName, status: Status });
    }
    nextToken = page.NextToken;
  } while (nextToken);
  return instances;
}

async function storeUserData(client: EcsClient, id: string, userData: string): Promise<void> {
  try {
    await client("ModifyInstanceAttribute", { InstanceId: id, UserData: userData });
  } catch (error) {
    const code = getIncorrectStatusCode(error);
    if (code === undefined) throw error;
    throw new MustBeStoppedError(code, { cause: error });
  }
}

async function requestPowerAction(client: EcsClient, id: string, action: PowerAction): Promise<void> {
  // Keep the capacity reserved. If it is released, there may be none left when the instance starts again.
  const stoppedMode = action === "stop" ? "KeepCharging" : undefined;
  try {
    await client(powerActions[action], { InstanceId: id, StoppedMode: stoppedMode });
  } catch (error) {
    // For a stop or a start, this error means that the instance is already in that state or is in transition. The
    // caller polls the status and repeats the request if necessary.
    const canIgnore = action !== "reboot" && getIncorrectStatusCode(error) !== undefined;
    if (!canIgnore) throw error;
  }
}

/** Returns the ECS error code if the instance's status did not allow the action. */
function getIncorrectStatusCode(error: unknown): string | undefined {
  const { code } = ((error as Error).cause ?? {}) as Partial<RpcError>;
  return code?.startsWith("IncorrectInstanceStatus") ? code : undefined;
}

async function runCommand(
  client: EcsClient,
  region: string,
  ids: readonly string[],
  command: Command,
  timeoutSeconds: number,
): Promise<Map<string, CommandResult>> {
  const onlineIds = await filterOnlineAgents(client, region, ids);
  const results = new Map<string, CommandResult>();
  for (const id of ids) {
    if (!onlineIds.includes(id)) results.set(id, { problem: assistantOfflineMessage });
  }
  if (onlineIds.length === 0) return results;

  const { InvokeId } = await client("RunCommand", {
    RegionId: region,
    Type: "RunShellScript",
    Name: "consul-pulumi",
    CommandContent: encodeCommand(command),
    ContentEncoding: "Base64",
    InstanceId: onlineIds,
    Timeout: timeoutSeconds,
    // An idempotency token. Retries reuse it, so a command does not run twice if a response is lost.
    ClientToken: randomUUID(),
  });

  const sentAt = Date.now();
  const deadline = sentAt + (timeoutSeconds + resultGraceSeconds) * 1000;
  for (;;) {
    // Poll quickly at first: most commands are short probes, and updating one server takes about a dozen of them.
    await sleep(Date.now() - sentAt < 5000 ? 300 : 1000);

    const params = { RegionId: region, InvokeId, ContentEncoding: "Base64", MaxResults: 50 };
    const { Invocation } = await client("DescribeInvocationResults", params);
    for (const invocation of Invocation?.InvocationResults?.InvocationResult ?? []) {
      const result = toCommandResult(invocation);
      if (invocation.InstanceId !== undefined && result) results.set(invocation.InstanceId, result);
    }

    const pendingIds = ids.filter((id) => !results.has(id));
    if (pendingIds.length === 0) return results;
    if (Date.now() > deadline) {
      // The loop polls once more, so a result that arrives at the last moment still replaces this one.
      for (const id of pendingIds) results.set(id, { problem: "timed out waiting for the command's result" });
    }
  }
}

/** An instance is "Running" before its Cloud Assistant agent has started. A command sent that early fails. */
async function filterOnlineAgents(client: EcsClient, region: string, ids: readonly string[]): Promise<string[]> {
  const response = await client("DescribeCloudAssistantStatus", { RegionId: region, InstanceId: ids });
  const agents = response.InstanceCloudAssistantStatusSet?.InstanceCloudAssistantStatus ?? [];
  return ids.filter((id) => agents.some((agent) => agent.InstanceId === id && agent.CloudAssistantStatus === "true"));
}

function encodeCommand(command: Command): string {
  const content = Buffer.from(renderInstanceCommand(command)).toString("base64");
  if (content.length > maxCommandLength) {
    throw new Error(
      `the command is too long for Cloud Assistant: ${content.length} characters in base64, ` +
        `the limit is ${maxCommandLength}`,
    );
  }
  return content;
}

/** Returns undefined if the invocation has not finished yet. */
function toCommandResult(invocation: InvocationResult): CommandResult | undefined {
  const { InvocationStatus: status, ExitCode: exitCode, Output = "", ErrorCode, ErrorInfo } = invocation;
  if (status === undefined || unfinishedStatuses.includes(status)) return undefined;

  const output = Buffer.from(Output, "base64").toString();
  if (status === "Success") return { output };

  const lastLine = output.trim().split("\n").at(-1);
  const details = [ErrorCode, ErrorInfo, lastLine].filter(Boolean).join(", ");
  if (!exitCode) return { problem: `the command ended with status ${status}: ${details}` };
  return { problem: `the command ended with status ${status} (exit code ${exitCode}): ${details}`, ran: true };
}
