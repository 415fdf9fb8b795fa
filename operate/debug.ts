export { createDebugCommand as debugTask } from "../cli/commands/debug/command"; // ALIAS
