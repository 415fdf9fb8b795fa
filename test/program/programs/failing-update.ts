import { Outcome, RefusedError, Way } from "../../../components/servers/way";
import { FakeCloud, wellPods } from "../../../local/fake-cloud";
import { loadSettings } from "../../../settings";

// Runs index.ts against fake servers on which every remote command fails.

function denyCommand(): Promise<ReadonlyMap<string, Outcome>> {
  return Promise.reject(new RefusedError("simulated permission error"));
}

const { servers, version } = loadSettings();
const names = servers?.platform === "ecs" ? servers.nodes.map(({ name }) => name) : [];

const cloud = new FakeCloud({ names, version });
cloud.run = denyCommand;

Object.assign(require("../../../components/ecs/ecs-api") as object, { ecsApi: (): FakeCloud => cloud });
Object.assign(require("../../../components/kubernetes/pod-way") as object, {
  podWay: (count: number): Way => ({ ...wellPods(count, version), run: denyCommand }),
});

export = require("../../../index") as unknown;
