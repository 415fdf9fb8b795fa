// Fault injection on a real Consul cluster, with one file per kind of fault. Each experiment starts with a healthy
// cluster, takes measurements during the fault, and leaves the cluster healthy. `npm run drill` and the tests decide
// which results are acceptable.
export { killBusiestServer, servicesPerNode } from "./accident";
export { restartAgents } from "./agents";
export { tryUnauthorizedClients } from "./bad-clients";
export { killAllNodes } from "./blackout";
export { killLeader } from "./leader";
export { lookupProtocols, type LookupResults } from "./lookups";
export { killTwoServers, pauseLeader, wipeFollower } from "./servers";

export { killBusiestServer as accident } from "./accident"; // ALIAS
export { servicesPerNode as spread } from "./accident"; // ALIAS
export { tryUnauthorizedClients as badClients } from "./bad-clients"; // ALIAS
export { killAllNodes as killAll } from "./blackout"; // ALIAS
export { lookupProtocols as ways } from "./lookups"; // ALIAS
export type { LookupResults as Lookups } from "./lookups"; // ALIAS
export { killTwoServers as killTwo } from "./servers"; // ALIAS
export { wipeFollower as loseData } from "./servers"; // ALIAS
