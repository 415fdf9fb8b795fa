import { useCleanups } from "../support/runner/cleanup";
import { BootedServers } from "../support/system/booted-servers";
import { listenIn, mirrorAddress } from "../support/system/machine-services";
import { requireMachines } from "../support/system/machines-available";
import { signingSecret, WebhookReceiver } from "../support/fakes/webhook-receiver";
import { describeWeekly } from "../support/runner/scope";
import { defineAlertTests } from "./machine-monitoring/alerts";
import { defineCertificateTests } from "./machine-monitoring/certificates";
import { defineCommandTests } from "./machine-monitoring/commands";

describe("noticing and diagnosing faults on machines", function () {
  this.timeout("15m").bail(true);
  const servers = new BootedServers();
  const defer = useCleanups();
  const receiver = new WebhookReceiver();

  before(async function () {
    this.timeout("30m");
    await requireMachines(this);
    await servers.createNetwork(defer);
    await receiver.listen(await listenIn(`/proc/${servers.network.sandbox.pid}/ns/net`, mirrorAddress, 8080));
    defer(() => receiver.close());

    Object.assign(servers.config, {
      "consul:backups": JSON.stringify({ everyHours: 1 }),
      "consul:raftMultiplier": "4",
      "consul:alerts": JSON.stringify({
        webhookUrl: `${receiver.url}/dingtalk?access_token=example`,
        format: "dingtalk",
        signingSecret,
        heartbeatUrl: `${receiver.url}/heartbeat`,
      }),
    });
    await servers.boot(2048);
    await servers.up();
  });

  describe("alerts", () => defineAlertTests(servers, receiver));
  describe("status, debug, exec and logs", () => defineCommandTests(servers));
  describeWeekly("expired server certificates", () => defineCertificateTests(servers));
});
