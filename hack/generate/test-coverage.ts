import { readFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../cli/project/paths";
import { formatWithPrettier } from "./prettier";

export const testCoverageFile = "docs/contributing/test-coverage.md";

const { selectFiles } = require("../../test/plan") as {
  selectFiles: (names: readonly string[], scope: "release") => { name: string; tier: string }[];
};

const tiersByHeading = { CI: ["test", "ci"], Release: ["release"] };

/** The last cell of a table row, if it starts with a heading. */
const runsInCell = /(?<=\| )(?:CI|Release): [^|\n]*(?=\|$)/gm;

/** @throws if the cell names a test file that does not exist */
function groupByTier(cell: string): string {
  const names = [...cell.matchAll(/`(.+?)`/g)].map(([, name = ""]) => name);
  const files = selectFiles(names, "release").toSorted((a, b) => a.name.localeCompare(b.name, "en"));

  return Object.entries(tiersByHeading)
    .flatMap(([heading, tiers]) => {
      const ofTier = files.filter(({ tier }) => tiers.includes(tier));
      return ofTier.length === 0 ? [] : [`${heading}: ${ofTier.map(({ name }) => `\`${name}\``).join(", ")}`];
    })
    .join(". ");
}

/** Returns the page with each test file of the column "Runs in" under the tier that test/plan.js gives it. */
export function generateTestCoverage(): Promise<string> {
  const page = readFileSync(join(programDir, testCoverageFile), "utf8");
  return formatWithPrettier(page.replace(runsInCell, groupByTier), testCoverageFile);
}
