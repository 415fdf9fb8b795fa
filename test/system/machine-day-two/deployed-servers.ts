import { equal, ok } from "assert/strict";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { stringify } from "yaml";
import { createAccount } from "../../support/alicloud/account";
import { ErrorResponse } from "../../support/alicloud/handler";
import { startFakeAlicloud } from "../../support/alicloud/server";
import { resolveTestedConsul, testedVersion } from "../../support/runner/consul-binary";
import { region } from "../../support/e2e/account";
import { serverPlacements } from "../../support/e2e/cluster";
import { RegionApi } from "../../support/e2e/region-api";
import { buildServersConfig } from "../../support/e2e/two-stacks";
import { Project } from "../../support/engine/project";
import { formatStackInit } from "../../support/engine/vault";
import { eventually } from "../../support/harness/health";
import { CliResult, startCli } from "../../support/local/local-project";
import { Defer } from "../../support/runner/cleanup";
import { createNetwork, Machine, Network } from "../../support/system/machine";
import { managementTokenFile } from "../../support/system/write-load";

/** A stack of protected instances that the Pulumi engine has created and cloud-init has booted. */
export class DeployedServers {
  /** While it is set, ECS starts no instance. */
  isOutOfStock = false;
  /** Runs before ECS reboots an instance. It may throw, or return "ignore" for a request that succeeds without effect. */
  onReboot: () => Promise<"ignore" | undefined> | "ignore" | undefined = () => undefined;

  // Set by `deploy`.
  network!: Network;
  project!: Project;
  ecs!: RegionApi;

  /** @param prepare changes the project before it gets its stack file */
  async deploy(defer: Defer, stack = "servers", prepare?: (project: Project) => Promise<void>): Promise<void> {
    this.project = new Project(stack);
    defer(() => this.project.remove());
    await prepare?.(this.project);
    this.network = await createNetwork({ vswitches: serverPlacements.map(({ vswitchCidr }) => vswitchCidr) });
    defer(() => this.network.destroy());

    const { network, project } = this;
    const consulSha256 = network.mirror.publish(testedVersion, readFileSync(await resolveTestedConsul()));
    const machines = await Promise.all(serverPlacements.map((placement) => network.createMachine(placement)));

    this.ecs = new RegionApi(project.regionFile, network, machines);
    const alicloud = await startFakeAlicloud(createAccount(region), {
      ...this.ecs.handlers,
      "ecs:StartInstance": (params) => {
        if (this.isOutOfStock) throw new ErrorResponse(403, "OperationDenied.NoStock");
        return this.ecs.handlers["ecs:StartInstance"](params);
      },
      "ecs:RebootInstance": async (params) =>
        (await this.onReboot()) === "ignore" ? {} : this.ecs.handlers["ecs:RebootInstance"](params),
    });
    defer(() => alicloud.stop());
    Object.assign(project.envVars, alicloud.env, { KUBECONFIG: join(project.workDir, "no-kubeconfig") });

    const config = { ...buildServersConfig({ network, consulSha256 }), "consul:apps": [{ name: "billing" }] };
    writeFileSync(project.stackFile, stringify({ config: project.withRequiredSettings(config) }));
    await project.expectSuccess(`${formatStackInit(stack)} && ${project.up}`);
  }

  readonly getServer = (name = "consul-1"): Machine => {
    const machine = this.ecs.machines.find((candidate) => candidate.name === name);
    ok(machine);
    return machine;
  };

  readonly consul = (args: string, server?: string): Promise<string> =>
    eventually(`consul ${args} fails`, () =>
      this.getServer(server).run(`CONSUL_HTTP_TOKEN_FILE=${managementTokenFile} consul ${args}`),
    );

  /** Runs a command that must succeed. */
  async runCli(...args: string[]): Promise<CliResult> {
    const result = await startCli(this.project, ...args).result;
    equal(result.status, 0, result.stdout + result.stderr);
    return result;
  }
}
