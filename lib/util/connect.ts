/**
 * For every connection to a host name. Node abandons each address but the last after 250 ms, which is less than a round
 * trip between continents (nodejs/node#54359). This also allows for one lost packet. Node's default belongs to the
 * whole process, which may be a user's program.
 */
export const connectOptions = { autoSelectFamilyAttemptTimeout: 2000 } as const;

/** If a host has several addresses, Node reports their failures in an error without a message. */
export function nameFailedAddresses<T extends Error>(error: T): T {
  if (error instanceof AggregateError) {
    error.message ||= (error.errors as Error[]).map(({ message }) => message).join(", ");
  }
  return error;
}
