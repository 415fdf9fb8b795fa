export { UsageError as Misuse } from "../cli/framework/command"; // ALIAS
export { adaptInvocations as asCalled } from "../cli/framework/output"; // ALIAS
export { showProgress } from "../cli/framework/output"; // ALIAS
export { formatTable as aligned } from "../cli/framework/output"; // ALIAS
export { waitForInterrupt as interruption } from "../cli/framework/signals"; // ALIAS
export { runUntilInterrupted as untilInterrupted } from "../cli/framework/signals"; // ALIAS
