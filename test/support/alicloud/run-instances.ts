import { cidrContains } from "../../../lib/util/ip";
import { Account } from "./account";
import { ErrorResponse, Params } from "./handler";
import { canAllocate } from "./vpc";

/** From the SDK's documentation of `SystemDisk.Encrypted`. */
const zonesWithoutSystemDiskEncryption = ["cn-hongkong-d", "ap-southeast-1a"];

export function getUsedVcpus({ instances, otherVcpus }: Account): number {
  return instances.reduce((sum, { vcpus }) => sum + vcpus, otherVcpus);
}

/** Supports only dry runs. Like the API, it reports the first error, and DryRunOperation if there is none. */
export function runInstances(account: Account, params: Params): never {
  if (params.DryRun !== "true") throw new Error("RunInstances without DryRun would create an instance");

  const require = (condition: unknown, status: number, code: string) => {
    if (!condition) throw new ErrorResponse(status, code);
  };
  const find = <Item extends { id: string }>(items: Item[], parameter: string) => {
    const item = items.find(({ id }) => id === params[parameter]);
    if (!item) throw new ErrorResponse(404, `Invalid${parameter}.NotFound`);
    return item;
  };

  const image = find(account.images, "ImageId");
  const type = find(account.instanceTypes, "InstanceType");
  const vswitch = find(account.vswitches, "VSwitchId");
  const group = find(account.securityGroups, "SecurityGroupId");
  require(image.architecture === type.architecture, 400, "InvalidParameter.Conflict");
  require(image.sizeGiB <= Number(params["SystemDisk.Size"]), 400, "InvalidSystemDiskSize.LessThanImageSize");
  require(group.vpcId === vswitch.vpcId, 400, "InvalidParameter.Mismatch");
  require(params.ZoneId === vswitch.zone, 400, "InvalidParameter.Mismatch");

  const { PrivateIpAddress: address, KeyPairName: keyPair, RamRoleName: role } = params;
  if (address !== undefined) {
    require(cidrContains(vswitch.cidr, address), 400, "InvalidPrivateIpAddress.Mismatch");
    require(canAllocate(account, vswitch, address), 400, "InvalidPrivateIpAddress.Duplicated");
  }
  require(keyPair === undefined || account.keyPairs.includes(keyPair), 404, "InvalidKeyPairName.NotFound");
  require(role === undefined || account.ramRoles.includes(role), 404, "InvalidRamRole.NotFound");

  const { maxUserDataBytes = 32 * 1024, userDataErrorCode = "InvalidUserData.SizeExceeded" } = account;
  require(Buffer.from(params.UserData ?? "", "base64").length <= maxUserDataBytes, 400, userDataErrorCode);

  const { instanceTypes = [], diskCategories = [] } = account.stock[vswitch.zone] ?? {};
  const categories = [params["SystemDisk.Category"], params["DataDisk.1.Category"]];
  const hasDisks = categories.every((category) => category === undefined || diskCategories.includes(category));
  const canEncrypt = !zonesWithoutSystemDiskEncryption.includes(vswitch.zone);
  require(instanceTypes.includes(type.id), 403, "OperationDenied.NoStock");
  require(hasDisks, 403, "InvalidDiskCategory.NotSupported");
  require(canEncrypt || params["SystemDisk.Encrypted"] !== "true", 403, "InvalidParameter.EncryptedNotSupported");

  const isInQuota = getUsedVcpus(account) + type.vcpus <= (account.maxVcpus ?? Infinity);
  const isSubscription = params.InstanceChargeType === "PrePaid";
  require(!isSubscription || params.Period, 400, "InvalidPeriod");
  require(isSubscription || isInQuota, 403, "QuotaExceed.PostPaidInstance");
  require(!account.balance.startsWith("-"), 403, "InvalidAccountStatus.NotEnoughBalance");

  throw new ErrorResponse(400, "DryRunOperation", "Request validation has been passed with DryRun flag set.");
}
