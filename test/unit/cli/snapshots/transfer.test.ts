import { deepEqual, equal, ok, rejects } from "assert/strict";
import { randomBytes } from "crypto";
import { readFileSync, writeFileSync } from "fs";
import { mock } from "node:test";
import { createDeployment } from "../../../../cli/deployment/deployment";
import { createServers } from "../../../../cli/deployment/servers/servers";
import { Stack } from "../../../../cli/deployment/stack";
import { estimateCommands } from "../../../../cli/snapshots/command-budget";
import { createSnapshotContext, SnapshotContext } from "../../../../cli/snapshots/context";
import { checkCopyLimit, downloadFile, RemoteFile, uploadFile } from "../../../../cli/snapshots/transfer";
import { Workspace } from "../../../../cli/snapshots/workspace";
import { renderInstanceCommand } from "../../../../lib/consul/commands";
import { execute } from "../../../../lib/transport/execute";
import { runOnEachHost } from "../../../../lib/kubernetes/pod-transport";
import { Transport } from "../../../../lib/transport/transport";
import { createAccount } from "../../../support/alicloud/account";
import { useFakeAlicloud } from "../../../support/alicloud/hooks";
import { createStackSettings } from "../../../support/alicloud/stack";

const mib = 1 << 20;
const managementToken = "token";

/** See "Cloud Assistant" in docs/contributing/assumptions/cloud.md. */
const documentedQuota = 5000;

describe("copies through Cloud Assistant", function () {
  this.timeout("5m");
  const getFake = useFakeAlicloud();
  let workspace: Workspace;
  let remote: RemoteFile;
  let commands: number;

  /** This machine's shell acts as the server. */
  const run: Transport["run"] = (hosts, command) =>
    runOnEachHost(hosts, () => {
      commands++;
      const input = renderInstanceCommand(command)
        .replace("/etc/consul.management-token", workspace.path("token"))
        .replaceAll("for parent in /run", `for parent in ${workspace.path("")}`);
      return execute("sh", [], { input, seconds: 60, env: { PATH: process.env.PATH } });
    });

  function open(maxDailyCommands: number | undefined): SnapshotContext {
    const fake = getFake();
    fake.account = { ...createAccount(), maxDailyCommands };

    const settings = { ...createStackSettings(fake.account), backups: undefined };
    const stack = { name: "prod", settings, cloud: fake.config, outputs: { managementToken } } as unknown as Stack;
    const context = createSnapshotContext(createDeployment(stack), workspace);
    return { ...context, servers: createServers(stack, { ...context.servers, run }) };
  }

  beforeEach(() => {
    workspace = new Workspace();
    remote = { host: { id: "i-1", name: "consul-1", status: "Running" }, path: workspace.path("remote") };
    commands = 0;
    writeFileSync(workspace.path("token"), `${managementToken}\n`);
    mock.method(process.stderr, "write", () => true);
  });

  afterEach(async () => {
    mock.restoreAll();
    await workspace.close();
  });

  it("take slightly fewer commands than estimated", async () => {
    const [context, content, file] = [open(documentedQuota), randomBytes(mib), workspace.path("file")];
    writeFileSync(file, content);
    const copies = {
      upload: () => uploadFile(context, file, remote, mib),
      download: () => downloadFile(context, remote, mib, workspace.path("copy")),
    };

    for (const direction of ["upload", "download"] as const) {
      commands = 0;
      await copies[direction]();
      const estimate = estimateCommands({ direction, bytes: mib });
      ok(commands <= estimate && commands > 0.9 * estimate, `${direction}: ${commands} of ${estimate}`);
    }
    deepEqual(readFileSync(workspace.path("copy")), content);
  });

  it("do not start if they would use the reserve", async () => {
    const context = open(documentedQuota);

    await checkCopyLimit(context, 26 * mib);
    await rejects(checkCopyLimit(context, 27 * mib), /bucket is not set.* about 4106 .* is 5000, of which 1000 are/);
    await rejects(downloadFile(context, remote, 50 * mib, workspace.path("copy")), /max-axt-invocation-daily/);
    equal(commands, 0);
  });

  it("use a higher quota, up to 64 MiB", async () => {
    const context = open(10 * documentedQuota);

    await checkCopyLimit(context, 64 * mib);
    await rejects(checkCopyLimit(context, 65 * mib), /copies at most/);
  });

  it("assume the documented quota if it is missing, 0 or unreadable", async () => {
    for (const quota of [undefined, 0]) {
      await rejects(checkCopyLimit(open(quota), 27 * mib), /assumed to be 5000 \(ECS does not report it\)/);
    }

    const context = open(10 * documentedQuota);
    getFake().account.denied = ["ecs:DescribeAccountAttributes"];
    await checkCopyLimit(context, 26 * mib);
    await rejects(checkCopyLimit(context, 27 * mib), /assumed to be 5000 \(.*ecs:DescribeAccountAttributes/);
  });

  it("share one budget, in which the batches of a restore count once", async () => {
    const [context, batch] = [open(documentedQuota), workspace.path("batch")];
    const total = { direction: "upload", bytes: 20 * mib } as const;
    writeFileSync(batch, "requests");

    await uploadFile(context, batch, remote, 1, total);
    await uploadFile(context, batch, remote, 1, total);

    await checkCopyLimit(context, 6 * mib);
    await rejects(checkCopyLimit(context, 7 * mib), /max-axt-invocation-daily/);
  });
});
