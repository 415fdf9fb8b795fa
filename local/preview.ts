export { toPolicyResource as asSeen } from "../cli/commands/preview/preview"; // ALIAS
export { preview } from "../cli/commands/preview/preview"; // ALIAS
export { previewCommand as task } from "../cli/commands/preview/command"; // ALIAS
