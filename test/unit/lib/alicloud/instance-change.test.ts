import { deepEqual, equal, match, rejects } from "assert/strict";
import { ecsApi } from "../../../../lib/alicloud/ecs-api";
import { checkLiveChange, checkPlannedChange } from "../../../../lib/alicloud/instance-change";
import { vpcId } from "../../../support/alicloud/account";
import { useFakeAlicloud } from "../../../support/alicloud/hooks";
import { createHealthyAccount, createStackSettings, deployServers } from "../../../support/alicloud/stack";

describe("an instance change", () => {
  const getFake = useFakeAlicloud();
  const server = "consul-2";
  const postPaid = { instanceType: "ecs.g7.large", instanceChargeType: "PostPaid" };
  const prePaid = { ...postPaid, instanceChargeType: "PrePaid", period: 12 };
  let warnings: string[];
  const warn = (message: string) => warnings.push(message);

  beforeEach(() => {
    warnings = [];
    const account = (getFake().account = createHealthyAccount());
    deployServers(account, createStackSettings(account));
  });

  const editInstance = (fields: object) => Object.assign(getFake().account.instances[1] ?? {}, fields);

  function resize(instanceType: string, state = postPaid): Promise<string | undefined> {
    const cloud = ecsApi(getFake().config);
    const listHosts = () => cloud.machines(vpcId, { key: "consul-datacenter", value: "trial" });
    return checkLiveChange({ server, state, inputs: { ...state, instanceType } }, listHosts, cloud, warn);
  }

  it("cannot buy a subscription and change the type at once, but can in the advised order", () => {
    const resized = { ...postPaid, instanceType: "ecs.g7.xlarge" };
    const inputs = { ...prePaid, instanceType: resized.instanceType };
    match(checkPlannedChange({ server, state: postPaid, inputs }, warn) ?? "", /cannot change in one update/);

    equal(checkPlannedChange({ server, state: postPaid, inputs: resized }, warn), undefined);
    equal(checkPlannedChange({ server, state: resized, inputs }, warn), undefined);
    match(warnings.join("\n"), /^consul-2: .* 12-month subscription.* monthly refund quota.*$/);
  });

  it("turns a renewal off only if the settings ask for that", () => {
    const state = { ...prePaid, renewalStatus: "AutoRenewal" };
    const check = (inputs: Record<string, unknown>) => checkPlannedChange({ server, state, inputs }, warn);

    match(check({ renewalStatus: "Normal" }) ?? "", /would turn off the renewal.* `pulumi refresh`/);
    equal(check({ renewalStatus: "AutoRenewal" }), undefined);
    equal(check({ ...prePaid, renewalStatus: "Normal" }), undefined);
  });

  it("is rejected if ECS does not offer the type for this instance, and suggests one that it does", async () => {
    match((await resize("ecs.g8y.large")) ?? "", /to ecs\.g8y\.large\. .* such as ecs\.g8i\.large/);
    equal(await resize("ecs.g8i.large"), undefined);
  });

  it("can upgrade and downgrade a subscription", async () => {
    editInstance({ paidUntil: "2099-01-01T16:00Z" });
    for (const type of ["ecs.g7.xlarge", "ecs.u1-c1m2.large"]) equal(await resize(type, prePaid), undefined);
  });

  it("resumes if an interrupted update has changed the type already", async () => {
    editInstance({ instanceType: "ecs.g7.xlarge" });
    deepEqual([await resize("ecs.g7.xlarge"), warnings], [undefined, []]);
  });

  it("continues with a warning if the credentials lack the permission", async () => {
    getFake().account.denied = ["ecs:DescribeResourcesModification"];
    equal(await resize("ecs.g8y.large"), undefined);
    match(warnings.join(), /lack ecs:DescribeResourcesModification/);
  });

  it("stops at any other error", async () => {
    getFake().account.errors["ecs:DescribeResourcesModification"] = { status: 400, code: "InvalidParameter" };
    await rejects(resize("ecs.g7.xlarge"), /InvalidParameter/);
  });
});
