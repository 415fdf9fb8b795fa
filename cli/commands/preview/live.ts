import { isReplacementApproved } from "../../../policy/approval";
import { formatFailureReport, formatReport } from "../../../policy/check-preview";
import { detectCommentApi, upsertComment } from "../../../policy/comment";
import { Streams, throwAsUsageError } from "../../framework/command";
import { showProgress } from "../../framework/output";
import { Job, runJob } from "../../pipeline/job";
import { listPulumiOptions, runLivePreview } from "../../pipeline/pulumi";
import { projectDir } from "../../project/paths";
import { formatEscapedJson } from "../../report/define-report";

interface LiveOptions {
  readonly comment?: boolean;
  readonly allowReplacement?: boolean;
  readonly json?: boolean;
}

/** The check of a pull request, and of a merged commit before it is deployed. @returns the exit code */
export function checkLivePreview(stack: string, options: LiveOptions, write: Streams["write"]): Promise<number> {
  return runJob(projectDir, (job) => check(job, stack, options, write)).catch(throwAsUsageError);
}

async function check(job: Job, stack: string, options: LiveOptions, write: Streams["write"]): Promise<number> {
  const commentApi = options.comment ? detectCommentApi(process.env) : undefined;

  const preview = await runLivePreview(job, listPulumiOptions(job, stack));
  const { succeeded, changes, effects, contentsDiff, violatedPolicies, undeployedStack } = preview;

  const isDestructive = changes.some(({ destroys }) => destroys !== undefined);
  const approved = isDestructive && (options.allowReplacement ?? (await isReplacementApproved(process.env)));
  const ok = succeeded && (!isDestructive || approved);

  const report = succeeded
    ? formatReport(stack, changes, approved, contentsDiff, effects)
    : formatFailureReport(stack, changes, violatedPolicies, undeployedStack);
  if (!options.json) write(report);
  if (commentApi) showProgress(`comment ${await upsertComment(report, commentApi)}`);

  // A comment that fails is reported as JSON too, and there must be only one document.
  if (options.json) write(formatEscapedJson({ ok, stack, approved, ...preview }));
  return ok ? 0 : 1;
}
