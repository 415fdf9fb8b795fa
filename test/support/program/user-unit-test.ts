// A user's unit test, with the mocks of Pulumi's guide. It prints what the clusters in its argument declare and attempt.
import * as pulumi from "@pulumi/pulumi";
import childProcess from "child_process";
import { Server, Socket } from "net";
import { resolveIfKnown } from "../../../components/pulumi/resolve-output";
import { ConsulCluster, ConsulClusterArgs } from "../../../stacks/component";

export interface UnitTestReport {
  readonly attempts: string[];
  /** The types of the resources of each run. */
  readonly runs: string[][];
}

const report: UnitTestReport = { attempts: [], runs: [] };

function forbid(target: object, method: string): void {
  Reflect.set(target, method, () => {
    report.attempts.push(method);
    throw new Error(`a unit test must not call ${method}`);
  });
}

async function runUnitTest(args: ConsulClusterArgs, preview: boolean): Promise<void> {
  const types: string[] = [];
  const mocks: pulumi.runtime.Mocks = {
    newResource: ({ type, name, inputs }) => {
      types.push(type);
      return { id: `${name}_id`, state: inputs as object };
    },
    call: ({ inputs }) => inputs as object,
  };
  await pulumi.runtime.setMocks(mocks, "project", "stack", preview);
  pulumi.runtime.setConfig("alicloud:region", "cn-hangzhou");

  const servers = args.servers?.platform === "ecs" ? { ...args.servers, vpcId: pulumi.output("vpc_id") } : args.servers;
  const cluster = new ConsulCluster("consul", { ...args, servers });
  await resolveIfKnown(pulumi.all(Object.values(cluster).filter((value) => pulumi.Output.isInstance(value))));
  await pulumi.runtime.disconnect();
  report.runs.push(types);
}

async function main(clusters: ConsulClusterArgs[]): Promise<void> {
  forbid(Socket.prototype, "connect");
  forbid(Server.prototype, "listen");
  for (const method of ["spawn", "spawnSync", "execFile", "execFileSync"]) forbid(childProcess, method);

  for (const args of clusters) {
    for (const preview of [false, true]) await runUnitTest(args, preview);
  }
}

process.on("exit", () => console.log(JSON.stringify(report)));
void main(JSON.parse(process.argv[2] ?? "") as ConsulClusterArgs[]);
