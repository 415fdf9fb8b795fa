/** Splits an array or a string into pieces of at most `size` elements. */
export function chunk<T extends string | readonly unknown[]>(all: T, size: number): T[] {
  return Array.from({ length: Math.ceil(all.length / size) }, (_, i) => all.slice(i * size, (i + 1) * size) as T);
}

/**
 * Maps with at most `limit` calls of `work` running at once.
 * @returns the results in order
 * @throws the first failure, after all running work has ended
 */
export async function mapConcurrently<T, R>(
  elements: readonly T[],
  limit: number,
  work: (element: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  const queue = elements.entries();
  const worker = async (): Promise<void> => {
    for (const [i, element] of queue) results[i] = await work(element);
  };

  const workers = await Promise.allSettled(Array.from({ length: limit }, worker));
  for (const result of workers) if (result.status === "rejected") throw result.reason;
  return results;
}
