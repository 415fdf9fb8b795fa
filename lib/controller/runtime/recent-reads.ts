/** Far less than a write takes without a leader, so the action after such a write reads again. */
const maxAgeMs = 250;

/** Lets consecutive actions share a read that is the same for all of them. A failure is not shared. */
export class RecentReads {
  private readonly results = new Map<string, { readonly value: unknown; readonly at: number }>();

  constructor(private readonly now: () => number) {}

  async share<T>(key: string, read: () => Promise<T>): Promise<T> {
    const last = this.results.get(key);
    if (last && this.now() - last.at < maxAgeMs) return last.value as T;

    const value = await read();
    this.results.set(key, { value, at: this.now() });
    return value;
  }
}
