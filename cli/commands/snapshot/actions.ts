export const actions = ["save", "list", "restore", "verify", "accept-loss"] as const;
export type Action = (typeof actions)[number];
