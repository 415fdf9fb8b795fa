/** What a subcommand of `snapshot` prints. */
export interface SnapshotResult {
  readonly exitCode: number;
  readonly lines: readonly string[];
  readonly json: object;
  /** Printed unchanged in place of `lines`, unless the output is a terminal. */
  readonly raw?: string;
}
