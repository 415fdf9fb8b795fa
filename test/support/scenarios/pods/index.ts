import { agentRollout, badImage, hungAgent, isolatedAgent, rolloutWithNotReadyNode, unknownNames } from "./agents";
import { cacheCost, cacheCrash, cacheUpdate, hungCache } from "./cache";
import { buildRotation, logLevelChange, scaleInDuringRotation } from "./reloads";
import { observeFromPods, PodScenario } from "./scenario";
import { fullDisk, leaderPowerFailure, snapshotRestore, totalOutage } from "./servers";
import {
  applicationRollout,
  crashedContainer,
  hungService,
  killedPod,
  lostRegistration,
  newNodes,
  nodeDrain,
  nodePowerFailure,
  reusedAddress,
  springJarRollout,
} from "./workloads";

/** The rows of the availability table. They run in this order on one testbed. */
export const scenarios: readonly PodScenario[] = [
  hungAgent,
  isolatedAgent,
  unknownNames,
  leaderPowerFailure,
  fullDisk,
  totalOutage,
  agentRollout,
  rolloutWithNotReadyNode,
  badImage,
  nodePowerFailure,
  nodeDrain,
  applicationRollout,
  hungService,
  crashedContainer,
  killedPod,
  reusedAddress,
  lostRegistration,
  springJarRollout,
  snapshotRestore,
  cacheUpdate,
  cacheCrash,
  hungCache,
  buildRotation("gossip key"),
  buildRotation("CA"),
  buildRotation("agent token"),
  buildRotation("application token"),
  scaleInDuringRotation,
  newNodes,
  // Late, when the other deployments no longer compete for the CPU.
  cacheCost,
  // Last, because the agents then log every request.
  logLevelChange,
].map(observeFromPods);
