import * as pulumi from "@pulumi/pulumi";
import { AsyncResource } from "async_hooks";
import { formatCreateHint } from "../create-hints";
import { keepErrorsOnScreen } from "./error-reporting";
import { getRun } from "./run";
import { logNow } from "./sdk";

/**
 * Adds an error hook that prints a fix if a resource cannot be created because it is unavailable or already exists. A
 * killed `pulumi up` orphans the resources that it was creating, and `pulumi refresh` does not import them (tested with
 * 3.260). Engines before 3.244 do not pass every error to hooks.
 *
 * This uses the older transformations API. The newer transforms set options that nobody specified, including
 * `deleteBeforeReplace` (tested with 3.248), which makes it impossible to replace an explicitly named Service.
 */
export const explainCreateFailures: pulumi.ResourceTransformation = ({ type, props, opts }) => {
  const run = getRun();
  if (run.isMocked || !/^(alicloud|kubernetes):/.test(type)) return undefined;

  run.errorHook ??= new pulumi.ErrorHook("consul-leftovers", AsyncResource.bind(logHint));
  const onError = [...(opts.hooks?.onError ?? []), run.errorHook];
  return { props, opts: { ...opts, hooks: { ...opts.hooks, onError } } };
};

const logHint: pulumi.ErrorHookFunction = async ({ type, name, newInputs, failedOperation, errors }) => {
  const hint = formatCreateHint(type, name, newInputs ?? {}, errors[0] ?? "");
  if (failedOperation === "create" && hint !== undefined) await logNow("ERROR", hint);
  await keepErrorsOnScreen();

  // Do not retry the operation.
  return false;
};
