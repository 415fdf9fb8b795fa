import { runFixture } from "../../cli/mocks/fixtures";
import { sampling } from "../../lib/consul/quorum";
import type { Language } from "./architecture";
import { Color, Diagram } from "./svg";

// The sequence diagram of a rolling update, as described in docs/how-it-works.md.

/** The x coordinate of each participant's lifeline. */
const lanes = { up: 96, assistant: 290, first: 484, second: 678, third: 872 } as const;
type Lane = keyof typeof lanes;

/** One row of the diagram: a message between two lanes, a note that spans lanes, or a heading. */
type Step =
  | {
      readonly from: Lane;
      readonly to: Lane;
      readonly message: string;
      readonly color?: Color;
      readonly isResponse?: boolean;
    }
  | { readonly note: string; readonly from: Lane; readonly to: Lane }
  | { readonly heading: string };

/** Reads the delay between two agent restarts from the DaemonSet of the `prod` stack. */
async function readAgentDelaySeconds(): Promise<number> {
  const { resources } = await runFixture("prod");
  const daemonSet = resources.find(({ type }) => type === "kubernetes:apps/v1:DaemonSet")?.inputs;
  return (daemonSet?.spec as { minReadySeconds: number }).minReadySeconds;
}

function listEnglishSteps(agentDelaySeconds: number): Step[] {
  const probeIntervalSeconds = sampling.seconds;
  return [
    { heading: "For each server in turn; here consul-1, which leads" },
    { from: "up", to: "assistant", message: "may consul-1 go?" },
    { from: "assistant", to: "second", message: "health, raft, members" },
    { from: "assistant", to: "third", message: "health, raft, members" },
    {
      from: "third",
      to: "up",
      message: `${sampling.samples} looks, ${probeIntervalSeconds} s apart: both are healthy voters, caught up`,
      isResponse: true,
    },
    { from: "up", to: "first", message: "hand the leadership over", color: "green" },
    { note: "consul-2 leads; a write waits about 0.1 s", from: "first", to: "third" },
    { from: "up", to: "first", message: "install the new version beside the old one", color: "green" },
    { from: "up", to: "assistant", message: "store user data" },
    { from: "up", to: "first", message: "apply: Consul checks the files, then they are written", color: "green" },
    { note: "Consul reloads, or restarts; the machine runs on", from: "first", to: "first" },
    { from: "first", to: "up", message: "runs the wanted version and configuration", isResponse: true },
    {
      note: "The next server is asked for only now. An answer that is not good stops the change here.",
      from: "up",
      to: "third",
    },
    { heading: "At the end" },
    { from: "up", to: "third", message: "wait until every server is a healthy voter that runs what it is to run" },
    { note: `Then the agents: one node after another, ${agentDelaySeconds} s apart`, from: "up", to: "third" },
  ];
}

function listChineseSteps(agentDelaySeconds: number): Step[] {
  const probeIntervalSeconds = sampling.seconds;
  return [
    { heading: "逐台进行；这里是 consul-1，它正是 leader" },
    { from: "up", to: "assistant", message: "consul-1 可以停吗？" },
    { from: "assistant", to: "second", message: "健康、raft、成员" },
    { from: "assistant", to: "third", message: "健康、raft、成员" },
    {
      from: "third",
      to: "up",
      message: `看 ${sampling.samples} 次，间隔 ${probeIntervalSeconds} s：两台都是健康的投票者，日志已追上`,
      isResponse: true,
    },
    { from: "up", to: "first", message: "交出 leader", color: "green" },
    { note: "consul-2 成为 leader；写入约等 0.1 s", from: "first", to: "third" },
    { from: "up", to: "first", message: "把新版本装在旧版本旁边", color: "green" },
    { from: "up", to: "assistant", message: "保存 user data" },
    { from: "up", to: "first", message: "应用：Consul 先检查文件，然后才写入", color: "green" },
    { note: "Consul 重新加载或重启；机器不停", from: "first", to: "first" },
    { from: "first", to: "up", message: "运行的正是所要的版本和配置", isResponse: true },
    { note: "这时才轮到下一台。回答不好，变更就停在这里。", from: "up", to: "third" },
    { heading: "最后" },
    { from: "up", to: "third", message: "等到每台 server 都是健康的投票者，运行着该运行的内容" },
    { note: `然后是 agent：逐个节点，间隔 ${agentDelaySeconds} s`, from: "up", to: "third" },
  ];
}

const laneLabels: Readonly<Record<Lane, string>> = {
  up: "pulumi up",
  assistant: "Cloud Assistant",
  first: "consul-1",
  second: "consul-2",
  third: "consul-3",
};
const rowHeight = 34;

/** Draws a rolling update of the servers, followed by the agents, as an SVG sequence diagram. */
export async function drawRollingUpdate(language: Language): Promise<string> {
  const agentDelaySeconds = await readAgentDelaySeconds();
  const steps = language === "en" ? listEnglishSteps(agentDelaySeconds) : listChineseSteps(agentDelaySeconds);
  const height = 84 + steps.length * rowHeight + 16;
  const title = language === "en" ? "A rolling change, step by step" : "滚动变更的每一步";
  const diagram = new Diagram(968, height, title);

  for (const [lane, x] of Object.entries(lanes) as [Lane, number][]) {
    diagram.path(`M${x},58V${height - 16}`, { arrowheads: "none", dashed: true, color: "frame" });
    const isServer = !["up", "assistant"].includes(lane);
    diagram.box(x - 72, 22, 144, 36, isServer ? { fill: "blue-area", stroke: "blue" } : {});
    diagram.text(x, 45, laneLabels[lane], {
      anchor: "middle",
      bold: true,
      code: lane === "up",
      color: isServer ? "blue" : "ink",
    });
  }

  steps.forEach((step, i) => drawStep(diagram, step, 92 + i * rowHeight));
  return diagram.toString();
}

function drawStep(diagram: Diagram, step: Step, y: number): void {
  if ("heading" in step) {
    diagram.text(24, y + 2, step.heading, { bold: true, halo: true });
    return;
  }

  const from = lanes[step.from];
  const to = lanes[step.to];
  if ("note" in step) {
    const overhang = from === to ? 170 : 60;
    const left = from - overhang;
    const right = to + overhang;
    diagram.box(left, y - 16, right - left, 26, { fill: "green-area", stroke: "green" });
    diagram.text((left + right) / 2, y + 1, step.note, { anchor: "middle", size: 12 });
    return;
  }

  diagram.text((from + to) / 2, y + 1, step.message, { anchor: "middle", size: 12, halo: true });
  diagram.path(`M${from},${y + 8}H${to}`, { color: step.color ?? "soft", dashed: step.isResponse ?? false });
}
