// Tries one host after another.

/**
 * @param attempt returns an error to continue with the next candidate. An error that it throws ends the failover.
 * @param selectError what to throw if no attempt succeeds. It gets the errors in order, and none without candidates.
 */
export async function failOver<C, T>(
  candidates: readonly C[],
  attempt: (candidate: C) => Promise<T | Error>,
  selectError: (errors: readonly Error[]) => Error,
): Promise<T> {
  const errors: Error[] = [];

  for (const candidate of candidates) {
    const result = await attempt(candidate);
    if (!(result instanceof Error)) return result;
    errors.push(result);
  }
  throw selectError(errors);
}

/**
 * Returns a `failOver` that starts with the candidate that last succeeded, so that a hung host costs one timeout and
 * not one per call.
 */
export function createStickyFailover<C, T>(
  getId: (candidate: C) => string,
  maxAttempts = Infinity,
): typeof failOver<C, T> {
  let lastWorkingId: string | undefined;
  const rank = (candidate: C): number => (getId(candidate) === lastWorkingId ? 0 : 1);

  return (candidates, attempt, selectError) => {
    const attemptAndRemember = async (candidate: C): Promise<T | Error> => {
      const result = await attempt(candidate);
      if (!(result instanceof Error)) lastWorkingId = getId(candidate);
      return result;
    };

    const ordered = [...candidates].sort((a, b) => rank(a) - rank(b));
    return failOver(ordered.slice(0, maxAttempts), attemptAndRemember, selectError);
  };
}

/** @param noCandidates the message if there was nothing to try */
export function selectLastError(noCandidates: string): (errors: readonly Error[]) => Error {
  return (errors) => errors.at(-1) ?? new Error(noCandidates);
}

/** For an attempt that continues after any failure: `work().catch(toError)`. */
export function toError(reason: unknown): Error {
  return reason instanceof Error ? reason : new Error(String(reason));
}
