import { randomUUID } from "crypto";
import { Pending, poll } from "../util/poll";
import { Host } from "../transport/transport";
import type { Renewal } from "./billing";
import { assistantOfflineMessage, Cloud, MustBeStoppedError, PowerAction } from "./cloud";
import { Invocation, Invoke, runCommand } from "./cloud-assistant";
import { CloudConfig } from "./config";
import { createEcsClient, EcsClient, EcsInstance, InvocationResult, isAccessDenied } from "./ecs-client";
import { listResizeTargets } from "./resize";
import { RpcError, RpcParams } from "./rpc";

const defaultTimeoutSeconds = 120;

/** How long to wait for a command's result after the command's own timeout. Delivery alone may take a minute. */
const resultGraceSeconds = 90;

const powerActions = { reboot: "RebootInstance", stop: "StopInstance", start: "StartInstance" } as const;

const unfinishedStatuses = ["Pending", "Running", "Scheduled", "Stopping"];

/** Implements `Cloud` with the ECS API and Cloud Assistant. */
export function ecsApi(config: CloudConfig, client: EcsClient = createEcsClient(config)): Cloud {
  const { region } = config;
  const invoke: Invoke = (ids, script, timeoutSeconds) => invokeScript(client, region, ids, script, timeoutSeconds);
  return {
    machines: (vpcId, { key, value }) =>
      listInstances(client, { RegionId: region, VpcId: vpcId, Tag: [{ Key: key, Value: value }] }),
    findInstance: (id) => describeInstance(client, region, id).then((instance) => instance && toHost(instance)),
    run: (ids, command, timeoutSeconds = defaultTimeoutSeconds) => runCommand(invoke, ids, command, timeoutSeconds),
    storeUserData: (id, userData) => storeUserData(client, id, userData),
    readUserData: (id) => readUserData(client, region, id),
    power: (id, action) => requestPowerAction(client, id, action),
    listAllowedTypes: (id) => listAllowedTypes(client, region, id),
    readRenewal: (id) => readRenewal(client, region, id),
    listExistingDisks: (ids) => listExistingDisks(client, region, ids),
  };
}

async function listInstances(client: EcsClient, filter: RpcParams): Promise<Host[]> {
  const instances = await readPages(Infinity, async (NextToken) => {
    const page = await client("DescribeInstances", { ...filter, MaxResults: 100, NextToken });
    return [page.Instances?.Instance, page.NextToken];
  });
  return instances.map(toHost);
}

function toHost(instance: EcsInstance): Host {
  const { InstanceId: id = "", InstanceName: name = "", Status: status = "", InstanceChargeType } = instance;
  const [address, ...others] = instance.VpcAttributes?.PrivateIpAddress?.IpAddress ?? [];
  const tags = (instance.Tags?.Tag ?? []).map(({ TagKey = "", TagValue = "" }) => [TagKey, TagValue] as const);

  return {
    id,
    name,
    status,
    ...(InstanceChargeType === "PrePaid" && { isSubscription: true }),
    // The API does not say which of several addresses is the primary one.
    ...(address !== undefined && others.length === 0 && { address }),
    ...(tags.length > 0 && { tags: Object.fromEntries(tags) }),
  };
}

async function describeInstance(client: EcsClient, RegionId: string, id: string): Promise<EcsInstance | undefined> {
  const { Instances } = await client("DescribeInstances", { RegionId, InstanceIds: JSON.stringify([id]) });
  return Instances?.Instance?.[0];
}

async function readRenewal(client: EcsClient, RegionId: string, id: string): Promise<Renewal | undefined> {
  const instance = await describeInstance(client, RegionId, id);
  if (instance?.InstanceChargeType !== "PrePaid") return undefined;

  const response = await client("DescribeInstanceAutoRenewAttribute", { RegionId, InstanceId: id });
  const [attribute] = response.InstanceRenewAttributes?.InstanceRenewAttribute ?? [];
  const { RenewalStatus = "", Duration = 0, PeriodUnit = "Month" } = attribute ?? {};
  return { status: RenewalStatus, duration: Duration, unit: PeriodUnit };
}

async function listExistingDisks(client: EcsClient, RegionId: string, ids: readonly string[]): Promise<string[]> {
  const disks = await readPages(ids.length, async (NextToken) => {
    const page = await client("DescribeDisks", { RegionId, DiskIds: JSON.stringify(ids), MaxResults: 100, NextToken });
    return [page.Disks?.Disk, page.NextToken];
  });
  return disks.map(({ DiskId }) => DiskId);
}

async function listAllowedTypes(client: EcsClient, RegionId: string, id: string): Promise<string[] | undefined> {
  // After an interrupted update, the instance may have the new type already.
  const { InstanceType, InstanceChargeType } = (await describeInstance(client, RegionId, id)) ?? {};

  try {
    const describe = (params: RpcParams) => client("DescribeResourcesModification", { RegionId, ...params });
    const targets = await listResizeTargets(describe, id, InstanceChargeType === "PrePaid");
    return targets.concat(InstanceType ?? []);
  } catch (error) {
    if (isAccessDenied(error)) return undefined;
    throw error;
  }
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

async function readUserData(client: EcsClient, RegionId: string, id: string): Promise<string | undefined> {
  try {
    return (await client("DescribeUserData", { RegionId, InstanceId: id })).UserData ?? "";
  } catch (error) {
    if (isAccessDenied(error)) return undefined;
    throw error;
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

async function invokeScript(
  client: EcsClient,
  region: string,
  ids: readonly string[],
  script: string,
  timeoutSeconds: number,
): Promise<Map<string, Invocation>> {
  const onlineIds = await filterOnlineAgents(client, region, ids);
  const results = new Map<string, Invocation>();
  for (const id of ids) {
    if (!onlineIds.includes(id)) results.set(id, { problem: assistantOfflineMessage });
  }
  if (onlineIds.length === 0) return results;

  const { InvokeId } = await client("RunCommand", {
    RegionId: region,
    Type: "RunShellScript",
    Name: "consul-pulumi",
    CommandContent: Buffer.from(script).toString("base64"),
    ContentEncoding: "Base64",
    // A retained command counts against a quota, and has a lower size limit.
    KeepCommand: false,
    InstanceId: onlineIds,
    Timeout: timeoutSeconds,
    // An idempotency token. Retries reuse it, so a command does not run twice if a response is lost.
    ClientToken: randomUUID(),
  });

  const listPendingIds = (): string[] => ids.filter((id) => !results.has(id));
  const collectResults = async (): Promise<Pending | undefined> => {
    const params = { RegionId: region, InvokeId, ContentEncoding: "Base64" };
    for (const invocation of await listInvocations(client, params, onlineIds.length)) {
      const { InstanceId: id, InvocationStatus: status = "Pending" } = invocation;
      if (id !== undefined && !unfinishedStatuses.includes(status)) results.set(id, invocation);
    }
    return listPendingIds().length > 0 ? new Pending("the command is still running") : undefined;
  };

  await poll(collectResults, {
    timeoutMs: (timeoutSeconds + resultGraceSeconds) * 1000,
    // Poll quickly at first: most commands are short probes, and updating one server takes about a dozen of them.
    intervalMs: (attempts) => (attempts <= 15 ? 300 : 1000),
    onTimeout: () => undefined,
  });

  for (const id of listPendingIds()) results.set(id, { problem: "timed out waiting for the command's result" });
  return results;
}

function listInvocations(client: EcsClient, filter: RpcParams, count: number): Promise<InvocationResult[]> {
  return readPages(count, async (NextToken) => {
    const { Invocation: page } = await client("DescribeInvocationResults", { ...filter, MaxResults: 50, NextToken });
    return [page?.InvocationResults?.InvocationResult, page?.NextToken];
  });
}

/** An instance is "Running" before its Cloud Assistant agent has started. A command sent that early fails. */
async function filterOnlineAgents(client: EcsClient, region: string, ids: readonly string[]): Promise<string[]> {
  const agents = await readPages(ids.length, async (NextToken) => {
    const page = await client("DescribeCloudAssistantStatus", { RegionId: region, InstanceId: ids, NextToken });
    return [page.InstanceCloudAssistantStatusSet?.InstanceCloudAssistantStatus, page.NextToken];
  });
  return ids.filter((id) => agents.some((agent) => agent.InstanceId === id && agent.CloudAssistantStatus === "true"));
}

/** Follows NextToken until there is no further page, or `count` items have been read. */
async function readPages<T>(
  count: number,
  readPage: (nextToken: string | undefined) => Promise<[items: T[] | undefined, nextToken: string | undefined]>,
): Promise<T[]> {
  const all: T[] = [];
  let token: string | undefined;
  do {
    const [items = [], nextToken] = await readPage(token);
    all.push(...items);
    token = nextToken;
  } while (token && all.length < count);
  return all;
}
