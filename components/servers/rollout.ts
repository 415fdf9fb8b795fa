import * as pulumi from "@pulumi/pulumi";
import { Command, findStaleCredentials, removeOtherKeys } from "../../lib/consul/commands";
import { buildTrustPattern } from "../../lib/consul/config";
import { getRolloutTarget, RolloutTarget } from "../../lib/consul/upgrade";
import { Pending, poll } from "../../lib/poll";
import { QuorumGate } from "../../lib/transport/quorum-gate";
import { findOutdatedAgents, Host, runOnAnyHost, Transport } from "../../lib/transport/transport";
import { createResourceHook } from "../hook";
import { logProgress } from "../progress";
import { resolveOutput } from "../resolve-output";
import { RolloutArgs } from "./args";
import { CertificateRenewal } from "./certificate-renewal";
import { repairManagementToken, revokeOldManagementTokens } from "./management-token";
import { checkMigrationStep, MigrationGuardArgs, warnAboutRemainingSteps } from "./migration-guard";
import { createRolloutGate } from "./quorum-gate";
import { planRotationStep, RotationStep } from "./rotation";

/** How often to recheck agents that look outdated. A restarted agent takes a few seconds to update the catalog. */
const outdatedAgentRetries = 5;

/** The platform-independent part of a server rollout: the quorum gate, certificate renewal and secret rotation. */
export class Rollout {
  /** The desired version and generations. The platform stores them, and the next update compares against them. */
  readonly target: RolloutTarget;
  readonly transport: Transport;
  protected readonly gate: QuorumGate;
  protected readonly renewal: CertificateRenewal;
  /** By the state that they start from. After an interrupted update, the servers are in different states. */
  private readonly migrationChecks = new Map<string, Promise<void>>();

  constructor(private readonly baseArgs: RolloutArgs) {
    this.transport = baseArgs.transport;
    this.target = getRolloutTarget(baseArgs.settings);
    this.renewal = new CertificateRenewal(baseArgs);
    this.gate = createRolloutGate(baseArgs, this.renewal);
  }

  /**
   * The last step of an update: removes the gossip keys and agent tokens that no node needs any more. If a node still
   * needs one, possibly in another stack, logs a warning and leaves the cleanup to the next `pulumi up`.
   * @param after resolves when everything else has been updated
   */
  cleanUpOldSecrets(after: pulumi.Input<unknown>): pulumi.Output<void> {
    const isPreview = pulumi.runtime.isDryRun();
    // Start the check now, so that it overlaps with the rollout. It fails on the first deployment, which has no servers
    // yet, and is then repeated below.
    const earlyCheck = isPreview ? undefined : this.mayHaveOldSecrets().catch(() => undefined);

    if (!isPreview) repairManagementToken(this.baseArgs);

    const done = pulumi.all([this.baseArgs.revokeTokens, after]).apply(async ([revokeCommand]) => {
      if (isPreview) return;
      await this.baseArgs.lock?.confirm();
      if (this.baseArgs.settings.migration) await warnAboutRemainingSteps(this.migrationGuardArgs);

      await revokeOldManagementTokens(this.baseArgs, (errorTitle, check) =>
        this.gate.waitUntilUnblocked(errorTitle, undefined, async () => ({ reasons: await check() })),
      );

      if (this.skipsAllServers) {
        await pulumi.log.warn(
          "any old gossip keys and agent tokens were kept, because consul:gate.skip lists every server. " +
            "Clear that list when the servers have recovered, and run `pulumi up` again",
        );
        return;
      }

      const needsCleanup = (await earlyCheck) ?? (await this.mayHaveOldSecrets());
      if (needsCleanup) await this.removeOldSecrets(revokeCommand);
    });
    // The inputs are secret, but the fact that the cleanup has finished is not.
    return pulumi.unsecret(done);
  }

  /** The settings allow this only in Kubernetes, where it lets an update replace pods that cannot become healthy. */
  protected get skipsAllServers(): boolean {
    return this.transport.names.every((name) => this.gate.isSkipped(name));
  }

  /** Creates a hook that may take the lock. */
  protected createHook(name: string, callback: (args: pulumi.ResourceHookArgs) => Promise<void>): pulumi.ResourceHook {
    const { lock } = this.baseArgs;
    return createResourceHook(name, (args) => lock?.releaseOnFailure(() => callback(args)) ?? callback(args));
  }

  /**
   * Rejects a step of a migration that would cut off a node. The check runs once per update, before the first server.
   * @param current the target that the last update stored, for one server or for all
   */
  protected checkMigrationStep(current: Partial<RolloutTarget>): Promise<void> {
    const key = `${current["consul-migration"] ?? ""} ${current["consul-gossip"] ?? ""}`;
    const check = this.migrationChecks.get(key) ?? checkMigrationStep(this.migrationGuardArgs, current);
    this.migrationChecks.set(key, check);
    return check;
  }

  /** @param current the target that the last update stored, for one server or for all */
  protected getRotationStep(current: Partial<RolloutTarget>): RotationStep | undefined {
    return planRotationStep(this.baseArgs, current, this.target);
  }

  /** Sets autopilot's min_quorum to the desired number of servers. */
  protected async setMinQuorum(hosts: readonly Host[]): Promise<void> {
    const count = this.transport.names.length;
    await runOnAnyHost(this.transport, hosts, [{ script: "instance/autopilot.sh", args: [String(count)] }]);
    logProgress(`autopilot: min_quorum is now ${count}`);
  }

  private get migrationGuardArgs(): MigrationGuardArgs {
    return { ...this.baseArgs, serverNames: this.transport.names, run: (command) => this.runOnActiveServer(command) };
  }

  /** Whether the cluster may still hold a gossip key or an agent token that is no longer in the settings. */
  private async mayHaveOldSecrets(): Promise<boolean> {
    const { settings, trust } = this.baseArgs;
    const hasBeenRotated = settings.gossip.generation > 1 || settings.tokens.agentGeneration > 1;
    if (hasBeenRotated) return true;

    // A first rotation that was interrupted or rolled back may have left a secret behind. Only the cluster knows.
    const gossipKeys = await resolveOutput(trust.gossipKeys);
    const agentToken = await resolveOutput(trust.agentToken);
    const output = await this.runOnActiveServer(findStaleCredentials(gossipKeys, agentToken));
    return output !== "";
  }

  /** Avoids servers in gate.skip: one may still have an old token in its files, and would revoke the current one. */
  private async runOnActiveServer(command: Command): Promise<string> {
    const hosts = this.gate.filterActiveHosts(await this.transport.list());
    return runOnAnyHost(this.transport, hosts, command);
  }

  private async removeOldSecrets(revokeCommand: Command): Promise<void> {
    const { trust } = this.baseArgs;
    const caCertificate = await resolveOutput(trust.caCertificate);
    const gossipKeys = await resolveOutput(trust.gossipKeys);
    const agentToken = await resolveOutput(trust.agentToken);
    const hosts = this.gate.filterActiveHosts(await this.transport.list());
    const pattern = buildTrustPattern(caCertificate, { gossipKeys, agentToken });

    const check = async (): Promise<Pending | undefined> => {
      const names = await findOutdatedAgents(this.transport, hosts, pattern);
      return names.length === 0 ? undefined : new Pending(names.join(", "));
    };
    const outdated = await poll<string | undefined>(check, {
      timeoutMs: Infinity,
      maxAttempts: outdatedAgentRetries + 1,
      intervalMs: this.baseArgs.pollIntervalMs,
      onTimeout: ({ reason }) => reason,
    });

    if (outdated !== undefined) {
      await pulumi.log.warn(
        `these nodes still use an old gossip key, token or CA: ${outdated}. The old keys and tokens were ` +
          "kept. Repair these nodes if they are down, or else update the stack that manages them. Then run " +
          "`pulumi up` on this stack again",
      );
      return;
    }
    await this.runOnActiveServer([...revokeCommand, ...removeOtherKeys(gossipKeys)]);
  }
}
