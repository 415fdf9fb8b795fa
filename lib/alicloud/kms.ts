// What ECS needs to encrypt a disk. See "Disk encryption" in docs/contributing/assumptions/cloud.md.

/** ECS assumes this role to use a customer's key. */
export const diskEncryptionRole = "AliyunECSDiskEncryptDefaultRole";

export const diskEncryptionRoleFix =
  `Have the account's owner authorize the RAM role ${diskEncryptionRole}. ` +
  "The ECS console offers that when you select the key for a new disk";

const fixes: readonly (readonly [codes: RegExp, fix: string])[] = [
  [/KmsNotEnable/, "Activate Key Management Service (KMS) in its console. The data disks are always encrypted"],
  [/KMSUnauthorized/, diskEncryptionRoleFix],
  [
    /Invalid\w+\.KMSKeyId/,
    "Check that consul:servers.dataDisk.kmsKeyId, or else the account's default key for disks, is an enabled key in " +
      "this region that ECS may use",
  ],
];

/** @param error an error code of ECS, or a message that contains one */
export function findKmsFix(error: string): string | undefined {
  return fixes.find(([codes]) => codes.test(error))?.[1];
}
