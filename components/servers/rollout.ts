import * as pulumi from "@pulumi/pulumi";
import { setTimeout as sleep } from "timers/promises";
import { trustPattern } from "../../consul/config";
import { Command, removeOtherKeys, unwanted } from "../../consul/machine/commands";
import { getRolloutTarget, RolloutTarget } from "../../consul/upgrade";
import { printed, withoutTokenText } from "../../consul/without-token";
import { valueOf } from "../value-of";
import { RolloutArgs } from "./args";
import { QuorumGate } from "./gate";
import { planRotationStep, RotationStep } from "./generations";
import { CertificateRenewal } from "./renewal";
import { findOutdatedAgents, Host, logProgress, runOnAnyHost, Transport } from "./way";

/** How often to recheck agents that look outdated. A restarted agent takes a few seconds to update the catalog. */
const outdatedAgentRetries = 5;

/** The platform-independent part of a server rollout: the quorum gate, certificate renewal and secret rotation. */
export class Rollout {
  /** The desired version and generations. The platform stores them, and the next update compares against them. */
  readonly target: RolloutTarget;
  readonly way: Transport;
  protected readonly gate: QuorumGate;
  protected readonly renewal: CertificateRenewal;

  constructor(private readonly baseArgs: RolloutArgs) {
    this.way = baseArgs.way;
    this.target = getRolloutTarget(baseArgs.settings);
    this.renewal = new CertificateRenewal(baseArgs);
    this.gate = new QuorumGate(baseArgs, this.renewal);
  }

  /**
   * The last step of an update: removes the gossip keys and agent tokens that no node needs any more. If a node still
   * needs one, possibly in another stack, logs a warning and leaves the cleanup to the next `pulumi up`.
   * @param after resolves when everything else has been updated
   */
  retire(after: pulumi.Input<unknown>): pulumi.Output<void> {
    const isPreview = pulumi.runtime.isDryRun();
    // Start the check now, so that it overlaps with the rollout. It fails on the first deployment, which has no servers
    // yet, and is then repeated below.
    const earlyCheck = isPreview ? undefined : this.mayHaveOldSecrets().catch(() => undefined);

    const done = pulumi.all([this.baseArgs.revokeTokens, after]).apply(async ([revokeCommand]) => {
      if (isPreview) return;
      if (this.baseArgs.settings.migration) await this.warnAboutServicesWithoutToken();

      const needsCleanup = (await earlyCheck) ?? (await this.mayHaveOldSecrets());
      if (needsCleanup) await this.removeOldSecrets(revokeCommand);
    });
    // The inputs are secret, but the fact that the cleanup has finished is not.
    return pulumi.unsecret(done);
  }

  /** @param current the target that the last update stored, for one server or for all */
  protected stepFrom(current: Partial<RolloutTarget>): RotationStep | undefined {
    return planRotationStep(this.baseArgs, current, this.target);
  }

  /** Sets autopilot's min_quorum to the desired number of servers. */
  protected async countServers(hosts: readonly Host[]): Promise<void> {
    const count = this.way.names.length;
    await runOnAnyHost(this.way, hosts, [{ script: "machine/autopilot.sh", args: [String(count)] }]);
    logProgress(`autopilot: min_quorum is now ${count}`);
  }

  /** Warns about the services that ACLs will deny once the migration is complete. Best effort. */
  private async warnAboutServicesWithoutToken(): Promise<void> {
    const output = await this.runOnActiveServer([{ script: "scripts/without-token.sh", args: [] }]).catch(() => "");
    const services = printed("without-token", output);
    if (services.length > 0) await pulumi.log.warn(withoutTokenText(services));
  }

  /** Whether the cluster may still hold a gossip key or an agent token that is no longer in the settings. */
  private async mayHaveOldSecrets(): Promise<boolean> {
    const { settings, trust } = this.baseArgs;
    const hasBeenRotated = settings.gossip.generation > 1 || settings.tokens.agentGeneration > 1;
    if (hasBeenRotated) return true;

    // A first rotation that was interrupted or rolled back may have left a secret behind. Only the cluster knows.
    const gossipKeys = await valueOf(trust.gossipKeys);
    const agentToken = await valueOf(trust.agentToken);
    const output = await this.runOnActiveServer(unwanted(gossipKeys, agentToken));
    return output !== "";
  }

  /** Avoids servers in gate.skip: one may still have an old token in its files, and would revoke the current one. */
  private async runOnActiveServer(command: Command): Promise<string> {
    const hosts = this.gate.counted(await this.way.list());
    return runOnAnyHost(this.way, hosts, command);
  }

  private async removeOldSecrets(revokeCommand: Command): Promise<void> {
    const { trust } = this.baseArgs;
    const caCertificate = await valueOf(trust.caCertificate);
    const gossipKeys = await valueOf(trust.gossipKeys);
    const agentToken = await valueOf(trust.agentToken);
    const hosts = this.gate.counted(await this.way.list());
    const pattern = trustPattern(caCertificate, { gossipKeys, agentToken });

    let outdated = await findOutdatedAgents(this.way, hosts, pattern);
    for (let retry = 0; outdated.length > 0 && retry < outdatedAgentRetries; retry++) {
      await sleep(this.baseArgs.pause);
      outdated = await findOutdatedAgents(this.way, hosts, pattern);
    }

    if (outdated.length > 0) {
      await pulumi.log.warn(
        `these nodes still use an old gossip key, token or CA: ${outdated.join(", ")}. The old keys and tokens were ` +
          "kept. Update the stack that manages these nodes, then run `pulumi up` on this stack again",
      );
      return;
    }
    await this.runOnActiveServer([...revokeCommand, ...removeOtherKeys(gossipKeys)]);
  }
}
