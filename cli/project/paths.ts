import { join } from "path";

/** The root of this program: the repository in a clone, dist/ in the installed package. */
export const programDir = join(__dirname, "../..");

/** Whether this is the compiled npm package rather than a clone. */
export const packaged = __filename.endsWith(".js");

/** The Pulumi project that commands act on. It holds the stack files, and .local/ for the state of local clusters. */
export const projectDir = packaged ? process.cwd() : programDir;
