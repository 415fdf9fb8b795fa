export { mirror } from "../../cli/commands/mirror/mirror"; // ALIAS
