export { createAdoptCommand as adoptTask } from "../cli/commands/adopt/command"; // ALIAS
export { parseApiUrl as apiUrl } from "../cli/commands/adopt/connection"; // ALIAS
export { readToken as tokenFrom } from "../cli/commands/adopt/connection"; // ALIAS
