import type { CloudApi } from "../../../../lib/alicloud/api";
import { getChargeType } from "../../../../lib/alicloud/billing";
import { listSecurityGroupIds } from "../../../../lib/alicloud/ecs-queries";
import { ApiError, riskControlCode, riskControlFix } from "../../../../lib/alicloud/errors";
import { findKmsFix } from "../../../../lib/alicloud/kms";
import { getRetryWindowMs } from "../../../../lib/alicloud/retry";
import { RpcParams } from "../../../../lib/alicloud/rpc";
import { userDataLimit } from "../../../../lib/instance/boothook";
import { fail, Finding, ok, unknown, warn } from "../../../report/finding";
import { CloudCheck, requireSettings } from "../context";
import { attempt, attemptEach, tolerateUnknown } from "../findings";
import { defineServersCheck, findInstance, getDisks, Server, ServersContext } from "./servers";

export const dryRunCheck: CloudCheck = {
  ...defineServersCheck("dry-run", (context) => attemptEach(context.servers, (server) => checkServer(context, server))),
  // ECS reports only the first error, which would repeat what these checks explain better.
  after: [
    ...["balance", "real-name", "vcpu-quota", "image", "instance-type", "stock"],
    ...["disk-encryption", "key-pair", "vpc", "vswitch", "address"],
  ],
};

async function checkServer(context: ServersContext, server: Server): Promise<Finding | Finding[]> {
  const { api, shared } = context;
  if (await findInstance(context, server)) return ok(`${server.name} already exists`);

  const sharedPaths = [
    "vpcId",
    "systemDisk",
    "dataDisk",
    "keyName",
    "roleName",
    "tags",
    "metadataTokens",
    "subscription",
  ];
  requireSettings(
    context,
    server.path,
    ...Object.values(server.sources),
    ...sharedPaths.map((key) => `servers.${key}`),
  );

  // The servers' own group does not exist yet, and the API requires one.
  const groupIds = await listSecurityGroupIds(api, shared.vpcId);
  const groupId = groupIds.find((id) => id === shared.nodeSecurityGroupId) ?? groupIds[0];
  if (groupId === undefined) {
    const fix = "Create an empty security group in the VPC, which is free, or pass --skip dry-run.";
    return unknown(`a dry run needs a security group, and ${shared.vpcId} has none`, fix);
  }

  const request = createRequest(context, server, groupId);
  const result = describeResponse(context, server, await sendDryRun(api, request));
  if (result.status !== "ok") return result;

  const userData = await attempt(() => checkUserDataSize(api, request));
  return [result, ...userData.map(tolerateUnknown)];
}

/** The real user data holds secrets. The filler has its largest size, so a rejection need not apply to the stack. */
async function checkUserDataSize(api: CloudApi, request: RpcParams): Promise<Finding[]> {
  const { code } = await sendDryRun(api, { ...request, UserData: btoa("#".repeat(userDataLimit)) });
  if (code === "DryRunOperation") return [];

  return [
    warn(
      `ECS rejects the ${userDataLimit} bytes of user data that it documents (${code})`,
      "The stack may need less. If `pulumi up` fails with this code, ask Alibaba Cloud's support about the limit.",
    ),
  ];
}

/** ECS reports a success as an error too. */
async function sendDryRun(api: CloudApi, request: RpcParams): Promise<ApiError> {
  try {
    await api.call("ecs:RunInstances", request);
  } catch (error) {
    if (error instanceof ApiError && getRetryWindowMs(error) === 0) return error;
    throw error;
  }
  throw new Error("the API reported success instead of DryRunOperation");
}

function describeResponse({ shared }: ServersContext, { name }: Server, { code, message }: ApiError): Finding {
  if (code === "DryRunOperation") return ok(`ECS accepts ${name}`);
  if (code === riskControlCode) {
    return fail(`risk control does not let this account create instances (${code})`, `${riskControlFix}.`);
  }

  const kmsFix = findKmsFix(code);
  if (kmsFix !== undefined) return fail(`ECS cannot encrypt the servers' disks (${code})`, `${kmsFix}.`);

  const fix =
    code === "InvalidUser.PassRoleForbidden"
      ? `Allow ram:PassRole on acs:ram:*:*:role/${shared.roleName} in a RAM policy of these credentials.`
      : `Look up ${code} in the error codes of RunInstances. The cause can be a setting or the account.`;
  return fail(`ECS would not create ${name}: ${message}`, fix);
}

/** The instance of components/ecs/servers.ts. CreateDisk has no dry run, so the data disk is part of this request. */
function createRequest({ api, shared, settings }: ServersContext, server: Server, securityGroupId: string): RpcParams {
  const { systemDisk, dataDisk } = getDisks(shared, server);
  const tags = { ...shared.tags, "consul-datacenter": settings.datacenter };

  return {
    DryRun: true,
    RegionId: api.region,
    ZoneId: server.zone,
    InstanceName: server.name,
    HostName: server.name,
    VSwitchId: server.vswitchId,
    PrivateIpAddress: server.address,
    SecurityGroupId: securityGroupId,
    ImageId: server.imageId,
    InstanceType: server.instanceType,
    InstanceChargeType: getChargeType(shared.subscription),
    Period: shared.subscription?.months,
    InternetMaxBandwidthOut: 0,
    HttpEndpoint: "enabled",
    HttpTokens: shared.metadataTokens,
    KeyPairName: shared.keyName,
    RamRoleName: shared.roleName,
    Tag: Object.entries(tags).map(([Key, Value]) => ({ Key, Value })),
    "SystemDisk.Category": systemDisk.category,
    "SystemDisk.Size": systemDisk.size,
    "SystemDisk.Encrypted": server.systemDiskEncrypted || undefined,
    "DataDisk.1.Category": dataDisk.category,
    "DataDisk.1.Size": dataDisk.size,
    "DataDisk.1.PerformanceLevel": dataDisk.performanceLevel,
    "DataDisk.1.Encrypted": true,
    "DataDisk.1.KMSKeyId": dataDisk.kmsKeyId,
  };
}
