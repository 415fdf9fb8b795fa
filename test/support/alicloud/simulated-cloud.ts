// The rules of ECS and Cloud Assistant for existing instances. A subclass only says what backs an instance:
//
//   records    engine/region.ts         an entry in a file, with simulated output
//   processes  harness/local-cloud.ts   a local Consul process
//   machines   system/machine-cloud.ts  a machine that boots with cloud-init and systemd
//
// As a `Cloud`, it runs the production client against its handlers, in this process. For other processes, pass
// `handlers` to `startFakeAlicloud`. Either way, requests and responses are checked against the vendor's models.

import { randomUUID } from "crypto";
import { Renewal } from "../../../lib/alicloud/billing";
import { Cloud, PowerAction } from "../../../lib/alicloud/cloud";
import { ecsApi } from "../../../lib/alicloud/ecs-api";
import { EcsClient, InvocationResult } from "../../../lib/alicloud/ecs-client";
import { Command } from "../../../lib/consul/commands";
import { CommandResult, Host } from "../../../lib/transport/transport";
import { createAccount } from "./account";
import { ErrorResponse, flattenParams, getList, Params } from "./handler";
import {
  describeInstances,
  describeRenewal,
  describeResizeTargets,
  InstanceStatus,
  SimulatedInstance,
} from "./instances";
import { throwIfAny, validateRequest, validateResponse } from "./metadata";

/** What RunCommand asks an instance to run. */
export interface Job {
  readonly script: string;
  readonly timeoutSeconds: number;
  /** What the script was rendered from, for instances that cannot run it. Empty if the request came over HTTPS. */
  readonly command: Command;
}

interface Caller {
  readonly command: Command;
  /** Receives the work that a request has started. The response waits for what this returns. */
  readonly follow: (work: Promise<unknown>) => Promise<unknown> | undefined;
}

/** Gets its response before the work is done, as from the real API. */
const remoteCaller: Caller = { command: [], follow: (work) => void work.catch(console.error) };

type InstanceHandlers = Record<`ecs:${Parameters<EcsClient>[0]}`, (params: Params, caller?: Caller) => Promise<object>>;

export abstract class SimulatedCloud implements Cloud {
  /** Every script and its output, as Cloud Assistant would retain them. */
  readonly history: string[] = [];
  /** The result on each instance, by invocation ID. */
  private readonly invocations = new Map<string, Map<string, InvocationResult>>();
  /** The status of each instance with an unfinished power action. */
  private readonly transitions = new Map<string, InstanceStatus>();

  private readonly userDataById = new Map<string, string>();

  protected abstract listInstances(): SimulatedInstance[] | Promise<SimulatedInstance[]>;
  protected abstract execute(instance: SimulatedInstance, job: Job): InvocationResult | Promise<InvocationResult>;
  protected abstract setUserData(instance: SimulatedInstance, userData: string): void;
  protected abstract setPower(instance: SimulatedInstance, action: PowerAction): Promise<void>;

  protected isAgentOnline({ status }: SimulatedInstance): boolean {
    return status === "Running";
  }

  // eslint-disable-next-line @typescript-eslint/no-unused-vars -- for subclasses
  protected hasDisk(_id: string): boolean {
    return false;
  }

  /** Undefined while the instance has the user data that it was created with. */
  protected getUserData({ id }: SimulatedInstance): string | undefined {
    return this.userDataById.get(id);
  }

  readonly handlers: InstanceHandlers = {
    "ecs:DescribeInstances": async (params) => describeInstances(await this.readInstances(), params),
    "ecs:DescribeResourcesModification": async (params) =>
      describeResizeTargets(await this.getInstance(params.ResourceId), createAccount().instanceTypes, params),
    "ecs:DescribeInstanceAutoRenewAttribute": async ({ InstanceId }) =>
      describeRenewal(await this.getInstance(InstanceId)),
    "ecs:DescribeDisks": ({ DiskIds = "[]" }) => {
      const ids = (JSON.parse(DiskIds) as string[]).filter((id) => this.hasDisk(id));
      return Promise.resolve({ Disks: { Disk: ids.map((DiskId) => ({ DiskId })) } });
    },
    "ecs:DescribeCloudAssistantStatus": (params) => this.describeAgents(params),
    "ecs:RunCommand": (params, caller) => this.runCommand(params, caller),
    "ecs:DescribeInvocationResults": (params) => Promise.resolve(this.describeResults(params)),
    "ecs:ModifyInstanceAttribute": async ({ InstanceId, UserData }) => {
      const instance = await this.getInstance(InstanceId);
      this.setUserData(instance, decode(UserData));
      this.userDataById.set(instance.id, decode(UserData));
      return {};
    },
    "ecs:DescribeUserData": async ({ InstanceId }) => {
      const text = this.getUserData(await this.getInstance(InstanceId)) ?? "";
      return { InstanceId, UserData: Buffer.from(text).toString("base64") };
    },
    "ecs:StopInstance": (params, caller) => this.changePower("stop", params, caller),
    "ecs:StartInstance": (params, caller) => this.changePower("start", params, caller),
    "ecs:RebootInstance": (params, caller) => this.changePower("reboot", params, caller),
  };

  machines(...filter: Parameters<Cloud["machines"]>): Promise<Host[]> {
    return this.connect().machines(...filter);
  }

  findInstance(id: string): Promise<Host | undefined> {
    return this.connect().findInstance(id);
  }

  run(ids: readonly string[], command: Command, timeoutSeconds?: number): Promise<ReadonlyMap<string, CommandResult>> {
    return this.connect(command).run(ids, command, timeoutSeconds);
  }

  storeUserData(id: string, userData: string): Promise<void> {
    return this.connect().storeUserData(id, userData);
  }

  readUserData(id: string): Promise<string | undefined> {
    return this.connect().readUserData(id);
  }

  power(id: string, action: PowerAction): Promise<void> {
    return this.connect().power(id, action);
  }

  listAllowedTypes(id: string): Promise<string[] | undefined> {
    return this.connect().listAllowedTypes(id);
  }

  readRenewal(id: string): Promise<Renewal | undefined> {
    return this.connect().readRenewal(id);
  }

  listExistingDisks(ids: readonly string[]): Promise<string[]> {
    return this.connect().listExistingDisks(ids);
  }

  /** A response in this process waits until the work is done, so that tests lose no time to polling. */
  private connect(command: Command = []): Cloud {
    return ecsApi({ region: "simulated" }, async (name, nestedParams) => {
      const action = `ecs:${name}` as const;
      const params = flattenParams(nestedParams);
      throwIfAny(validateRequest(action, params));

      const response = await this.handlers[action](params, { command, follow: (work) => work }).catch(throwClientError);
      throwIfAny(validateResponse(action, response));
      return response;
    });
  }

  private async readInstances(): Promise<SimulatedInstance[]> {
    const instances = await this.listInstances();
    return instances.map((instance) => ({ ...instance, status: this.transitions.get(instance.id) ?? instance.status }));
  }

  private async getInstance(id: string | undefined): Promise<SimulatedInstance> {
    const instance = (await this.readInstances()).find((candidate) => candidate.id === id);
    if (instance === undefined) throw new ErrorResponse(404, "InvalidInstanceId.NotFound");
    return instance;
  }

  private async describeAgents(params: Params): Promise<object> {
    const online = (await this.readInstances()).filter((instance) => this.isAgentOnline(instance));
    const InstanceCloudAssistantStatus = getList(params, "InstanceId").map((InstanceId) => ({
      InstanceId,
      CloudAssistantStatus: String(online.some(({ id }) => id === InstanceId)),
    }));
    return { InstanceCloudAssistantStatusSet: { InstanceCloudAssistantStatus } };
  }

  private async runCommand(params: Params, { command, follow } = remoteCaller): Promise<object> {
    const instances = await Promise.all(getList(params, "InstanceId").map((id) => this.getInstance(id)));
    const InvokeId = `t-${params.ClientToken ?? randomUUID()}`;
    if (this.invocations.has(InvokeId)) return { InvokeId };

    const job: Job = { script: decode(params.CommandContent), timeoutSeconds: Number(params.Timeout ?? 60), command };
    const results = new Map<string, InvocationResult>();
    this.invocations.set(InvokeId, results);
    this.history.push(job.script);

    await follow(Promise.all(instances.map((instance) => this.invoke(instance, job, results))));
    return { InvokeId };
  }

  private async invoke(instance: SimulatedInstance, job: Job, results: Map<string, InvocationResult>): Promise<void> {
    results.set(instance.id, { InvocationStatus: "Running" });
    try {
      const result = await this.execute(instance, job);
      results.set(instance.id, result);
      this.history.push(decode(result.Output));
    } catch (error) {
      results.set(instance.id, { InvocationStatus: "Aborted", ErrorCode: "InstanceNotRunning" });
      throw error;
    }
  }

  private describeResults({ InvokeId = "" }: Params): object {
    const results = [...(this.invocations.get(InvokeId) ?? [])];
    const InvocationResult = results.map(([InstanceId, result]) => ({ InstanceId, ...result }));
    return { Invocation: { InvocationResults: { InvocationResult } } };
  }

  private async changePower(action: PowerAction, { InstanceId }: Params, { follow } = remoteCaller): Promise<object> {
    const instance = await this.getInstance(InstanceId);
    const requiredStatus = action === "start" ? "Stopped" : "Running";
    if (instance.status !== requiredStatus) throw new ErrorResponse(403, "IncorrectInstanceStatus");

    this.transitions.set(instance.id, action === "stop" ? "Stopping" : "Starting");
    await follow(this.setPower(instance, action).finally(() => this.transitions.delete(instance.id)));
    return {};
  }
}

/** An `EcsClient` reports an error response as the cause of its own error. */
function throwClientError(cause: unknown): never {
  throw cause instanceof ErrorResponse ? new Error(`ECS API request failed: ${cause.code}`, { cause }) : cause;
}

function decode(base64 = ""): string {
  return Buffer.from(base64, "base64").toString();
}
