// Pulumi compares the program with its state, and not with the cluster. After `kubectl rollout undo`, it therefore
// does not apply its pod template again. If that update succeeded, Pulumi would delete the previous ConfigMap and
// Secret, which the restored template mounts. And an update that does apply the template overwrites any edit of it.

import { isDeepStrictEqual } from "util";
import { formatDocsPath } from "../../util/hints";
import { PodTemplate, readStatefulSet, StatefulSetRef } from "./stateful-set";

/** The pod labels and annotations that the program sets. Other tools add their own, for example to restart the pods. */
export interface DeclaredMetadata {
  readonly labels?: object;
  readonly annotations?: object;
}

/**
 * @param applied the template in the provider's outputs, which has the API server's defaults and the changes of webhooks
 * @throws if the StatefulSet's template has been changed since
 */
export async function checkTemplateDrift(
  ref: StatefulSetRef,
  applied: PodTemplate,
  declared: DeclaredMetadata,
): Promise<void> {
  const live = (await readStatefulSet(ref)).spec.template;
  const hasSame = (field: keyof DeclaredMetadata): boolean =>
    Object.keys(declared[field] ?? {}).every(
      (key) => live.metadata?.[field]?.[key] === applied.metadata?.[field]?.[key],
    );
  if (!isDeepStrictEqual(live.spec, applied.spec) || !hasSame("labels") || !hasSame("annotations")) throwDriftError();
}

/**
 * Accepts an edit that the desired template has too, such as a revert after `kubectl rollout undo`.
 * @param applied as in `checkTemplateDrift`
 * @throws if applying the desired template would overwrite a change that was made outside Pulumi
 */
export async function checkTemplateOverwrite(ref: StatefulSetRef, applied: unknown, desired: unknown): Promise<void> {
  const live = (await readStatefulSet(ref)).spec.template;
  if (overwritesEdit(applied, live, desired)) throwDriftError();
}

type Fields = Readonly<Record<string, unknown>> | undefined;

/** Compares only the fields that the program sets, because the API server adds defaults. */
function overwritesEdit(applied: unknown, live: unknown, desired: unknown): boolean {
  if (desired === undefined || desired === null || isDeepStrictEqual(applied, live)) return false;
  if (typeof desired !== "object") return desired !== live;
  if (Array.isArray(desired) && Array.isArray(live) && desired.length !== live.length) return true;

  return Object.entries(desired).some(([key, value]) =>
    overwritesEdit((applied as Fields)?.[key], (live as Fields)?.[key], value),
  );
}

function throwDriftError(): never {
  throw new Error(
    "the pod template of the servers' StatefulSet was changed outside Pulumi, for example by `kubectl set image` or `kubectl rollout undo`.\n" +
      "To keep that change, make it in the stack's settings too. Then run `pulumi up --refresh`, which applies the settings.\n" +
      `See ${formatDocsPath("runbooks/rollout-blocked.md#if-the-pod-template-was-changed-outside-pulumi")}`,
  );
}
