/** `Status` in GET /v1/agent/members. */
export const memberStatus = { alive: 1, leaving: 2, left: 3, failed: 4 };

/** A node that has left and rejoined can be listed as leaving for as long as it runs. */
export function isRunningStatus(status: number): boolean {
  return status === memberStatus.alive || status === memberStatus.leaving;
}

export function isGossipMember(members: readonly { Name: string; Status: number }[], node: string): boolean {
  return members.some(({ Name, Status }) => Name === node && isRunningStatus(Status));
}

/** Whether a keyring request failed because a member did not respond. Gossip can miss a healthy member too. */
export function isIncompleteKeyringError(error: unknown): boolean {
  return /\d+\/\d+ nodes reported success/.test(String(error));
}
