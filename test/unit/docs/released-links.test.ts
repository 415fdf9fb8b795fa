import { deepEqual, ok } from "assert/strict";
import { spawnSync } from "child_process";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import { isLiveLink } from "../../../hack/site/dead-links";
import { slugifyHeading } from "../../../hack/site/links";
import { findMovedPage } from "../../../hack/site/moved-pages";

/** Version 0.5.0. The site redirects the pages of earlier releases. */
const release = "462ee582";

describe("links to the released manual", () => {
  it("still lead to their page and section, in every language", function () {
    const args = ["grep", "--no-line-number", "-E", "^##+ ", release, "--", "README*.md", "docs/*.md"];
    const { status, stdout } = spawnSync("git", args, { cwd: programDir, encoding: "utf8" });
    // A shallow clone lacks the commit.
    if (status !== 0) this.skip();

    const links = [...stdout.matchAll(/^\w+:([^:]+):#+ (.*)$/gm)].flatMap(([, page = "", heading = ""]) => [
      page,
      `${findMovedPage(page) ?? page}#${slugifyHeading(heading)}`,
    ]);
    const dead = links.filter((link) => !isLiveLink(join(programDir, "README.md"), link));

    ok(links.length > 1000);
    deepEqual(dead, [], 'keep each anchor as <a id="…"></a>');
  });
});
