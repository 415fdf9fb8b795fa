import { mock } from "node:test";
import { createFakePodTransport, FakeCloud } from "../../../cli/offline/fake-cloud";
import type * as ecsApiModule from "../../../lib/alicloud/ecs-api";
import type * as podTransportModule from "../../../lib/kubernetes/pod-transport";
import { CommandResult, NonRetryableError } from "../../../lib/transport/transport";
import { loadSettings } from "../../../settings";

// Runs index.ts against fake servers on which every remote command fails.

function denyCommand(): Promise<ReadonlyMap<string, CommandResult>> {
  return Promise.reject(new NonRetryableError("simulated permission error"));
}

const { servers, version } = loadSettings();
const names = servers?.platform === "ecs" ? servers.nodes.map(({ name }) => name) : [];

const cloud = new FakeCloud({ names, version });
cloud.run = denyCommand;
// With the IDs that the fixtures give the instances.
cloud.machines = () => Promise.resolve(names.map((name) => ({ id: `consul-${name}-id`, name, status: "Running" })));

// `mock.method` throws if the export does not exist, so a rename cannot leave the real client in place.
mock.method(require("../../../lib/alicloud/ecs-api") as typeof ecsApiModule, "ecsApi", () => cloud);
mock.method(
  require("../../../lib/kubernetes/pod-transport") as typeof podTransportModule,
  "createPodTransport",
  (count: number) => ({ ...createFakePodTransport(count, version), run: denyCommand }),
);

export = require("../../../index") as unknown;
