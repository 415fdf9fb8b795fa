import * as pulumi from "@pulumi/pulumi";

/**
 * Whether this update includes the given revision of a component. Pulumi skips a hook both if nothing changed and if
 * `--target` or `--exclude` leaves the resource out. A Stash tells the two apart: if it is left out, it returns its old
 * input. Under Pulumi's mocks a Stash has no `output`, so the result is false.
 */
export function trackRevision(
  name: string,
  revision: pulumi.Input<string>,
  parent: pulumi.Resource,
): pulumi.Output<boolean> {
  const stash = new pulumi.Stash(name, { input: revision }, { parent });
  return pulumi
    .all<string | undefined>([revision, stash.input, stash.output])
    .apply(([wanted, stored, output]) => output !== undefined && stored === wanted);
}
