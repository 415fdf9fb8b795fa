export * from "../outputs";
export type * from "./args";
export { ConsulCluster } from "./consul-cluster";
