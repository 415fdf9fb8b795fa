/** `Status` in GET /v1/agent/members. */
export const memberStatus = { alive: 1, leaving: 2, failed: 4 };

/** A node that has left and rejoined can be listed as leaving for as long as it runs. */
export function isGossipMember(members: readonly { Name: string; Status: number }[], node: string): boolean {
  const { alive, leaving } = memberStatus;
  return members.some(({ Name, Status }) => Name === node && [alive, leaving].includes(Status));
}

/** Whether a keyring request failed because a member did not respond. Gossip can miss a healthy member too. */
export function isIncompleteKeyringError(error: unknown): boolean {
  return /\d+\/\d+ nodes reported success/.test(String(error));
}
