import { equal, match } from "assert/strict";
import { formatCreateHint } from "../../../components/create-hints";

const instanceResourceType = "alicloud:ecs/instance:Instance";

describe("formatCreateHint", () => {
  for (const type of [instanceResourceType, "alicloud:ecs/ecsDisk:EcsDisk"]) {
    it(`names the fix if KMS cannot encrypt an ${type}`, () => {
      const getHint = (code: string) => formatCreateHint(type, "thing", {}, `SDKError:\n Code: ${code}\n`) ?? "";

      match(getHint("InvalidParameter.Encrypted.KmsNotEnabled"), /Activate Key Management Service/);
      match(getHint("InvalidParameter.KMSKeyId.KMSUnauthorized"), /AliyunECSDiskEncryptDefaultRole/);
      match(getHint("InvalidOperation.KMSKeyIdNotFound"), /dataDisk\.kmsKeyId/);
    });
  }

  describe("for a resource that an interrupted `pulumi up` orphaned", () => {
    const daemonSet = { metadata: { name: "consul-agent", namespace: "consul" } };
    const cases = [
      {
        type: "kubernetes:apps/v1:DaemonSet",
        inputs: daemonSet,
        error: 'daemonsets.apps "consul-agent" already exists',
        expected:
          /^DaemonSet consul\/consul-agent already exists[^]*lists thing, [^]*`kubectl -n consul delete daemonset consul-agent`/,
      },
      {
        type: "kubernetes:rbac.authorization.k8s.io/v1:ClusterRoleBinding",
        inputs: { metadata: { name: "consul-login" } },
        error: 'clusterrolebindings.rbac.authorization.k8s.io "consul-login" already exists',
        expected: /^ClusterRoleBinding consul-login already exists[^]*`kubectl delete clusterrolebinding consul-login`/,
      },
      {
        type: "kubernetes:core/v1:Namespace",
        inputs: { metadata: { name: "consul" } },
        error: 'namespaces "consul" already exists',
        expected:
          /^Namespace consul already exists[^]*\n {4}Set consul:cluster\.createNamespace to false, then run `pulumi up` again/,
      },
      {
        type: "kubernetes:core/v1:PersistentVolumeClaim",
        inputs: { metadata: { name: "consul-snapshots", namespace: "consul" } },
        error: 'persistentvolumeclaims "consul-snapshots" already exists',
        expected:
          /If that update created it and it holds no data, delete it with `kubectl -n consul delete persistentvolumeclaim consul-snapshots`/,
      },
      {
        type: "kubernetes:core/v1:Service",
        inputs: { metadata: { name: "consul-dns", namespace: "consul" } },
        error: "failed to allocate IP 172.21.10.53: provided IP is already allocated",
        expected:
          /^Service consul\/consul-dns \(or another Service with its cluster IP\) already exists[^]*`kubectl -n consul delete service consul-dns`/,
      },
      {
        type: instanceResourceType,
        inputs: { instanceName: "consul-1", privateIp: "10.16.190.28", vswitchId: "vsw-h" },
        error: "ErrorCode: InvalidIPAddress.AlreadyUsed",
        expected:
          /^An instance with consul-1's IP address 10\.16\.190\.28 already exists[^]*DescribeInstances --VSwitchId vsw-h .* '\["10\.16\.190\.28"\]'`\. Unless it has a data disk[^]*DeleteInstance/,
      },
      {
        type: "alicloud:ram/role:Role",
        inputs: {},
        error: "EntityAlreadyExist.Role",
        expected: /^thing already exists[^]*Delete it in the Alibaba Cloud console, then/,
      },
      {
        type: "alicloud:ram/policy:Policy",
        inputs: { policyName: "consul-dc1-snapshots" },
        error: "EntityAlreadyExists.Policy",
        expected: /Do not delete it\. .*uses consul-dc1-snapshots\. Set consul:backups\.ramPrefix to consul-dc1-[a-z]/,
      },
      {
        type: "alicloud:oss/bucket:Bucket",
        inputs: { bucket: "taken" },
        error:
          '[ERROR] The specified bucket name: "taken" is not available. The bucket namespace is shared by all users',
        expected: /Do not delete it\. .*replace taken with another name/,
      },
    ];
    for (const { type, inputs, error, expected } of cases) {
      it(`names the resource and the fix: ${type}`, () => {
        match(formatCreateHint(type, "thing", inputs, error) ?? "", expected);
      });
    }

    it("returns nothing for other errors", () => {
      equal(
        formatCreateHint("kubernetes:apps/v1:DaemonSet", "thing", daemonSet, "timed out waiting for pods"),
        undefined,
      );
      equal(formatCreateHint("alicloud:ram/role:Role", "thing", {}, "OperationDenied.NoStock"), undefined);
    });
  });

  describe("for a data disk that cannot be attached", () => {
    const type = "alicloud:ecs/ecsDiskAttachment:EcsDiskAttachment";
    const inputs = { diskId: "d-1", instanceId: "i-1" };

    for (const code of ["IncorrectDiskStatus.", "InvalidDisk.InUse", "DiskId.StatusNotSupported"]) {
      it(`stops the instance before it detaches the disk: ${code}`, () => {
        match(
          formatCreateHint(type, "thing", inputs, code) ?? "",
          /healthy voters[^]*StopInstance --InstanceId i-1 [^]*DetachDisk --InstanceId i-1 --DiskId d-1 /,
        );
      });
    }

    it("starts the instance again before the reader acts on the error for the next disk", () => {
      match(
        formatCreateHint(type, "thing", inputs, "IncorrectDiskStatus.") ?? "",
        /DetachDisk[^]*pulumi up[^]*Before you act on that error, run `aliyun ecs StartInstance --InstanceId i-1`/,
      );
    });

    it("returns nothing if the disk is not in use", () => {
      for (const code of ["IncorrectDiskStatus.Initializing", "IncorrectInstanceStatus"]) {
        equal(formatCreateHint(type, "thing", inputs, code), undefined);
      }
    });
  });

  describe("for an instance whose image or instance type is unavailable", () => {
    const inputs = {
      instanceName: "consul-3",
      imageId: "old.vhd",
      instanceType: "ecs.g6.large",
      availabilityZone: "cn-hangzhou-h",
    };

    for (const code of ["InvalidImageId.NotFound", "OperationDenied.NoStock", "Zone.NotOnSale"]) {
      it(`suggests an override for that server: ${code}`, () => {
        match(
          formatCreateHint(instanceResourceType, "thing", inputs, `SDK.ServerError\nErrorCode: ${code}`) ?? "",
          /Cannot create consul-3: image old\.vhd does not exist, or instance type ecs\.g6\.large is unavailable in cn-hangzhou-h\. Set another imageId or instanceType for consul-3/,
        );
      });
    }

    it("returns nothing for other errors and other resource types", () => {
      equal(formatCreateHint(instanceResourceType, "thing", inputs, "ErrorCode: QuotaExceed.ElasticQuota"), undefined);
      equal(formatCreateHint("alicloud:ecs/ecsDisk:EcsDisk", "thing", inputs, "OperationDenied.NoStock"), undefined);
    });
  });
});
