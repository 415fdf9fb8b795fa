// The controller's pods run this file too, so it imports nothing, and any edit restarts them.

/** Service names, or prefixes that end in `*`. */
export type ServicePatterns = readonly string[];

export function matchesService(patterns: ServicePatterns, service: string): boolean {
  return patterns.some((pattern) =>
    pattern.endsWith("*") ? service.startsWith(pattern.slice(0, -1)) : service === pattern,
  );
}
