export { createUiCommand as uiTask } from "../cli/commands/ui/command"; // ALIAS
