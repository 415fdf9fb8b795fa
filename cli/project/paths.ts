import { join } from "path";
import { packaged } from "../../lib/util/hints";

/** The root of this program: the repository in a clone, dist/ in the installed package. */
export const programDir = join(__dirname, "../..");

/** The Pulumi project that commands act on. It holds the stack files, and .local/ for the state of local clusters. */
export const projectDir = packaged ? process.cwd() : programDir;
