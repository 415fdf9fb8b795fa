export { createContentsCommand as contentsTask } from "../cli/commands/contents/command"; // ALIAS
