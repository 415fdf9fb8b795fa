// `contents diff`: plans a sync and reports it without writing. The plan has one step per item, with what the folder
// declares, what Consul has (`live`) and its `record` in the ledger.

import type { DesiredState } from "../../../lib/contents/desired";
import { formatChanges, formatList, toChange } from "../../../lib/contents/format";
import { pathOf } from "../../../lib/consul/kinds/model";
import { retryTransient } from "../../../lib/consul/api/retry";
import { isWrite, Step } from "../../../lib/contents/step";
import { planSync } from "../../../lib/contents/sync";
import { Context, planScope, FolderResult } from "./context";
import { DirectContext, planKeys } from "./direct-keys";
import { countUndeclared } from "./undeclared";

/** Reports what a sync would write, keep as a hotfix, or stop at. */
export async function diff(context: Context, namesOnly: boolean): Promise<FolderResult[]> {
  const { client, desired, selection } = context;

  const { steps } = await retryTransient(() => planSync(client, desired, planScope(context)));
  const undeclared = await countUndeclared(context, steps);
  const inConsulOrLedger = steps.filter(({ live, record }) => live ?? record);
  selection.assertMatches([...inConsulOrLedger, ...undeclared]);

  const countIn = (id: string) => undeclared.reduce((sum, group) => sum + (group.folder === id ? group.count : 0), 0);
  return describeDrift(desired, steps, countIn, namesOnly);
}

/** Like `diff`, without a stack. */
export async function diffDirectly(context: DirectContext, namesOnly: boolean): Promise<FolderResult[]> {
  const steps = await retryTransient(() => planKeys(context, "read"));
  return describeDrift(context.desired, steps, () => steps.filter(({ declared }) => !declared).length, namesOnly);
}

function describeDrift(
  desired: DesiredState,
  steps: readonly Step[],
  countOnlyInConsul: (folder: string) => number,
  namesOnly: boolean,
): FolderResult[] {
  const { stack } = desired;

  return desired.folders.map(({ id, directory: folder }) => {
    const drift = steps.filter((step) => {
      const isDeclaredOrManaged = step.declared !== undefined || step.record !== undefined;
      const differs = isWrite(step) || step.action === "conflict" || step.action === "keep";
      return step.folder === id && isDeclaredOrManaged && differs;
    });
    const onlyInConsul = countOnlyInConsul(id);
    const ok = drift.length === 0;

    const changes = drift.map((step) => ({
      ...toChange(step),
      before: step.declared?.value,
      after: step.live?.value,
      reason: step.action === "delete" ? "the next sync deletes it" : step.reason,
    }));
    const details = namesOnly
      ? [formatList(drift.map(pathOf), Infinity)]
      : ["- in the folder, + in Consul", formatChanges(changes, desired.secrets)];
    const lines = ok
      ? [`${stack}: Consul matches ${folder}`]
      : [`${stack}: ${drift.length} differ from ${folder}`, ...details];
    if (onlyInConsul > 0) lines.push(`Only in Consul: ${onlyInConsul}`);

    const differences = drift.map((step) => ({
      path: pathOf(step),
      consul: step.live ? "has something else" : "has nothing",
      action: step.action,
    }));
    return { status: ok ? 0 : 1, lines, json: { stack, folder, ok, differences, onlyInConsul } };
  });
}
