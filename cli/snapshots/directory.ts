import { resolve } from "path";
import { serverSnapshotDirs } from "../../lib/snapshots/snapshots";
import type { Deployment } from "../deployment/deployment";
import { getLocalSnapshotDir } from "./data-loss";

/** Where each server stores snapshots. */
export function getSnapshotDirectory({ servers: { platform }, directory = "" }: Deployment): string {
  return platform === "local" ? resolve(getLocalSnapshotDir(directory)) : serverSnapshotDirs[platform];
}
