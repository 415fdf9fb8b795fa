/** The previous release, and each earlier one that stores its data in a format of its own. Oldest first. */
export const releases = [
  { commit: "7557ffd", description: "before the rollout rewrite" },
  { commit: "59dd39f", description: "before the contents ledger" },
  { commit: "7a516f8", description: "before subscriptions" },
  { commit: "0c71f1e", description: "before alerts" },
  { commit: "5c2ef59b", description: "before the guards read the state" },
  { commit: "462ee582", description: "before the guard of application tokens" },
  { commit: "502ee5d0", description: "before disks could read as noise" },
  { commit: "c228c951", description: "before a refresh worked with the real provider" },
  { commit: "99aaafc1", description: "before any server could leave a lost zone" },
  { commit: "210f34ed", description: "before the defaults were safe" },
  { commit: "c9c60663", description: "before tokens were applied without a Job" },
  { commit: "4df27f7b", description: "release 0.11.0" },
  { commit: "45526310", description: "release 0.12.0" },
] as const;

export const previousRelease: string = (releases.at(-1) ?? releases[0]).commit;
