export { generateComposeProject as compose } from "../cli/commands/compose/generate"; // ALIAS
export { composeCommand as task } from "../cli/commands/compose/command"; // ALIAS
