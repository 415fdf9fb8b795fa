import * as pulumi from "@pulumi/pulumi";

/** Shows an ephemeral status line in Pulumi's progress display. The next line replaces it. */
export function logProgress(line: string): void {
  void pulumi.log.info(line, undefined, undefined, true);
}
