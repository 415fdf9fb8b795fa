import { mkdirSync, mkdtempSync, rmSync } from "fs";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import { useCleanups } from "../runner/cleanup";
import { ConsulHttp } from "./consul-http";
import { waitUntilHealthy } from "../harness/health";
import { TestCluster, useCluster } from "./cluster";

export interface ContentsCluster {
  cluster: TestCluster;
  consul: ConsulHttp;
  /** An empty directory inside the project, as consul:contents requires. */
  directory: string;
  /** Empties Consul and the directory. */
  reset: () => Promise<void>;
}

/**
 * Runs a real cluster for the enclosing suite, and resets it before each test. A `before` hook sets the other fields.
 */
export function useContentsCluster({ servers }: { readonly servers: 1 | 3 }): ContentsCluster {
  const cluster = useCluster({ servers });
  const defer = useCleanups();
  const context = { cluster } as ContentsCluster;

  before(async () => {
    if (servers > 1) await waitUntilHealthy(cluster);
    context.consul = new ConsulHttp(cluster.api("server-1").address, cluster.managementToken);

    mkdirSync(join(programDir, ".local"), { recursive: true });
    context.directory = mkdtempSync(join(programDir, ".local/contents-"));
    defer(() => rmSync(context.directory, { recursive: true, force: true }));

    const restore = await context.consul.snapshot();
    context.reset = async () => {
      rmSync(context.directory, { recursive: true });
      mkdirSync(context.directory);
      await restore();
    };
  });
  beforeEach(() => context.reset());
  return context;
}
