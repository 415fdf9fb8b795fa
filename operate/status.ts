export { createStatusCommand as statusTask } from "../cli/commands/status/command"; // ALIAS
export { getStatus as statusOf } from "../cli/commands/status/status"; // ALIAS
