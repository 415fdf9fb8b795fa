/** Gathers the files of a debug bundle, and what could not be collected. */
export class BundleBuilder {
  readonly files = new Map<string, string>();
  readonly errors: string[] = [];

  constructor(private readonly onProgress: (line: string) => void) {}

  /** Runs a collection step. A failure is recorded instead of thrown. */
  async runStep(name: string, step: () => Promise<void> | void): Promise<void> {
    this.onProgress(name);
    try {
      await step();
    } catch (error) {
      this.errors.push(`${name}: ${(error as Error).message}`);
    }
  }
}
