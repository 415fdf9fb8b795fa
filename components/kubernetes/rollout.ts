import * as pulumi from "@pulumi/pulumi";
import { aclOwners } from "../../lib/consul/acl";
import { applyAclObjects, podCertificateDates } from "../../lib/consul/commands";
import { stableJson } from "../../lib/consul/node";
import { podLayout } from "../../lib/consul/pod/pod";
import { reloadServer } from "../../lib/consul/pod/server-files";
import { serverSnapshotDirs } from "../../lib/consul/snapshots/snapshots";
import { RolloutTarget, validateTargetChange } from "../../lib/consul/upgrade";
import { formatDocsPath } from "../../lib/hints";
import { Host, runOnAnyHost, runOnHost } from "../../lib/transport/transport";
import { logProgress } from "../progress";
import { RolloutArgs } from "../servers/args";
import { checkLogStore } from "../servers/log-store-guard";
import { Rollout } from "../servers/rollout";
import { RotationStep } from "../servers/rotation";
import { takeUpgradeSnapshot } from "../snapshots/upgrade-snapshot";
import { Trust } from "../trust";
import { resolveLiveMetadata } from "./objects";

export interface PodRolloutArgs extends Omit<RolloutArgs, "certificateDatesCommand" | "revokeTokens"> {
  readonly trust: RolloutArgs["trust"] & Pick<Trust, "acl">;
}

interface StatefulSetInputs {
  readonly metadata: { readonly annotations?: Partial<RolloutTarget> };
  readonly spec: object;
}

interface RunningPod {
  readonly name: string;
  readonly isReady: boolean;
}

const updateBlocked = "cannot update the servers";

/**
 * Delays an update of the servers' StatefulSet or Secret until it is safe. On its own, Kubernetes would replace a server
 * while another one is down, or while nodes have different gossip keys.
 */
export class PodRollout extends Rollout {
  constructor(private readonly args: PodRolloutArgs) {
    const revokeTokens = args.trust.acl.apply((objects) => applyAclObjects(aclOwners.agents, objects));
    super({ ...args, certificateDatesCommand: podCertificateDates, revokeTokens });
  }

  /** Creates the StatefulSet's `beforeUpdate` hook. It rejects a skipped upgrade or rotation step even in a preview. */
  createUpdateHook(name: string): pulumi.ResourceHook {
    const isPreview = pulumi.runtime.isDryRun();

    return this.createHook(name, async ({ oldInputs, newInputs }) => {
      const [before, after] = [oldInputs, newInputs] as [StatefulSetInputs, StatefulSetInputs];
      const deployed = before.metadata.annotations ?? {};

      this.rejectSkippedStep(deployed);
      if (isPreview) return;

      await this.args.lock?.take();
      await this.checkMigrationStep(deployed);
      if (stableJson(before.spec) === stableJson(after.spec)) return;

      await this.waitUntilSafeToRoll(deployed);
      const tookSnapshot = await takeUpgradeSnapshot(
        this.transport,
        this.args.settings,
        serverSnapshotDirs.kubernetes,
        deployed["consul-version"],
      );
      // A snapshot takes time, and a server may have failed meanwhile.
      if (tookSnapshot) await this.waitUntilSafeToRoll(deployed);
    });
  }

  /**
   * Creates the Secret's `beforeUpdate` hook. From then on, a server that restarts has the new credentials, so this
   * cannot leave its checks to the StatefulSet's hook, which runs later.
   */
  createReloadHook(name: string, readDeployed: () => Promise<Partial<RolloutTarget> | undefined>): pulumi.ResourceHook {
    const isPreview = pulumi.runtime.isDryRun();

    return this.createHook(name, async ({ oldOutputs }) => {
      if (isPreview) return;
      await this.args.lock?.take();

      const secret = await resolveLiveMetadata(oldOutputs ?? {});
      const deployed = secret && (await readDeployed());
      if (deployed === undefined) return;

      this.rejectSkippedStep(deployed);
      await this.checkMigrationStep(deployed);
      await this.waitUntilSafeToReload(deployed);
    });
  }

  /** Only a rotation step needs healthy servers. Renewed certificates may be what repairs them. */
  async waitUntilSafeToReload(deployed: Partial<RolloutTarget>): Promise<void> {
    await this.renewal.waitUntilValid();

    const rotationStep = this.getRotationStep(deployed);
    if (rotationStep) await this.prepareCluster(rotationStep, { beforeRestart: false });
  }

  /**
   * Reloads the servers that do not have this revision of their Secret yet, one at a time. Every update calls it, which
   * finishes an interrupted one. A server that is not ready only causes a warning, as the update may be part of a repair.
   */
  async reloadServers(revision: string, listPods: () => Promise<readonly RunningPod[]>): Promise<void> {
    const finished = new Set<string>();

    await this.gate.waitUntilUnblocked("cannot reload the servers", undefined, async () => {
      for (const pod of await listPods()) {
        const reason = finished.has(pod.name) ? undefined : await this.reloadPod(pod, revision);
        if (reason !== undefined) return { reasons: [`${pod.name}: ${reason}`] };
        finished.add(pod.name);
      }
      return { reasons: [] };
    });
  }

  /**
   * Waits until the servers can be replaced one at a time. Also gives autopilot the desired number of servers, so that
   * a server removed by a scale-down leaves the cluster permanently when it stops (lib/consul/pod/before-stop.sh).
   * @param deployed the version and generations that the StatefulSet has now
   * @throws RunError with the cause and the fix. No pod has been changed in that case.
   */
  async waitUntilSafeToRoll(deployed: Partial<RolloutTarget>): Promise<void> {
    await this.renewal.waitUntilValid();
    await this.rejectExpiredCertificates();
    await checkLogStore(this.args, this.gate, podLayout.dataDir);
    await this.prepareCluster(this.getRotationStep(deployed), { beforeRestart: true });
  }

  private async prepareCluster(
    rotationStep: RotationStep | undefined,
    query: { beforeRestart: boolean },
  ): Promise<void> {
    if (this.skipsAllServers) {
      await this.prepareWithoutGate(rotationStep);
      return;
    }

    const prepare = async (_verdict: unknown, hosts: readonly Host[]) => {
      const activeHosts = this.gate.filterActiveHosts(hosts);
      const reasons = (await rotationStep?.(activeHosts)) ?? [];
      if (reasons.length === 0) await this.setMinQuorum(activeHosts);
      return { reasons };
    };
    await this.gate.waitUntilHealthy(updateBlocked, undefined, prepare, query);
    await this.args.lock?.confirm();
    logProgress("servers: all are healthy voters");
  }

  /** Applies the servers' ACL policies and tokens once `after` has resolved, and retries until that succeeds. */
  applyAclObjects(after: pulumi.Input<unknown>): pulumi.Output<void> {
    const applied = pulumi.all([this.args.trust.acl, after]).apply(async ([objects]) => {
      if (pulumi.runtime.isDryRun()) return;

      await this.gate.waitUntilUnblocked("cannot apply the ACL policies and tokens", undefined, async () => {
        const runningHosts = await this.listRunningHosts();
        const activeHosts = this.gate.filterActiveHosts(runningHosts);
        await runOnAnyHost(
          this.transport,
          activeHosts.length > 0 ? activeHosts : runningHosts,
          applyAclObjects(aclOwners.servers, objects),
        );
        return { reasons: [] };
      });
    });
    return pulumi.unsecret(applied);
  }

  /** @returns why the update must wait for this pod, if it must */
  private async reloadPod({ name, isReady }: RunningPod, revision: string): Promise<string | undefined> {
    const result = await runOnHost(this.transport, { id: name, name, status: "Running" }, reloadServer);
    if ("output" in result) {
      return result.output.trim() === revision ? undefined : "its kubelet has not updated the Secret volume yet";
    }
    if (isReady && !this.gate.isSkipped(name)) return result.problem;

    await pulumi.log.warn(
      `cannot confirm that ${name} has the current credentials: ${result.problem}. ` +
        "Restart it, or run `pulumi up` again when it has recovered",
    );
    return undefined;
  }

  private rejectSkippedStep(deployed: Partial<RolloutTarget>): void {
    const error = validateTargetChange(deployed, this.target);
    if (error !== undefined && this.args.settings.gate.skip.length === 0) {
      throw new pulumi.RunError(`${updateBlocked}: ${error}`);
    }
  }

  private async rejectExpiredCertificates(): Promise<void> {
    const expiredServers = await this.renewal.findExpiredServers();
    if (expiredServers.length === 0) return;

    throw new pulumi.RunError(
      `${updateBlocked}: the certificates of ${expiredServers.join(", ")} have expired, so new pods could not ` +
        "connect to them. Add all servers to consul:gate.skip and follow " +
        formatDocsPath("runbooks/certificate-expired.md#renew-expired-certificates-in-kubernetes"),
    );
  }

  /** Prepares the rollout on a best-effort basis, for when consul:gate.skip lists every server. */
  private async prepareWithoutGate(rotationStep: RotationStep | undefined): Promise<void> {
    await pulumi.log.warn("updating the servers without quorum checks, because consul:gate.skip lists all of them");

    const runningHosts = await this.listRunningHosts();
    try {
      await this.setMinQuorum(runningHosts);
      await rotationStep?.(runningHosts);
    } catch (error) {
      const { message } = error as Error;
      await pulumi.log.warn(`could not update autopilot's server count and the gossip keyring: ${message}`);
    }
  }

  private async listRunningHosts(): Promise<Host[]> {
    const hosts = await this.transport.list();
    return hosts.filter(({ status }) => status === "Running");
  }
}
