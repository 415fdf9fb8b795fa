import { equal, match } from "assert/strict";
import { formatDeployHint } from "../../../../cli/deployment/hints";
import { readProjectFile } from "../../../support/project/project-files";

describe("formatDeployHint", () => {
  const stack = { name: "prod", reference: "prod", component: undefined, directory: undefined };

  it("suggests the README's command, which hides the outputs", () => {
    const command = /^pulumi up .*/m.exec(readProjectFile("README.md"))?.[0];

    equal(command, "pulumi up -s prod --suppress-outputs");
    equal(formatDeployHint(stack), `run \`${command}\``);
  });

  it("keeps the organization and other flags", () => {
    equal(
      formatDeployHint({ ...stack, reference: "acme/prod" }, "--refresh"),
      "run `pulumi up -s acme/prod --refresh --suppress-outputs`",
    );
  });

  it("suggests a restart for a local cluster", () => {
    match(formatDeployHint({ ...stack, directory: ".local/cluster-local" }), /^restart `npm start`$/);
  });
});
