export { getStackReference } from "../../settings/loading/sdk";
