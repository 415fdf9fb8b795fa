export { findDeployedCommit as deployedCommit } from "../cli/commands/due/report"; // ALIAS
export { findStacksWithOpenWindow as openStacks } from "../cli/commands/due/open-windows"; // ALIAS
