/** Times the findings. One that outlasts its tolerance is a violation, unless a documented limit explains it. */
import type { Datacenter } from "../consul/datacenter";
import type { Application } from "../kubernetes/pod";
import { stepMs, World } from "../world";
import { Finding, toleranceMs } from "./finding";
import { limits } from "./limits";
import { Outages } from "./outages";
import { findBrokenPromises } from "./promises";
import { compareWithTwin } from "./twin-rules";
import { judgePatch, judgeWrite } from "./writes";

export interface Verdict {
  /** Each is `RULE: SUBJECT`. */
  readonly violations: ReadonlySet<string>;
  /** The limits without which there would be more. Each is `LIMIT: RULE`. */
  readonly exemptions: ReadonlySet<string>;
}

interface Episode {
  readonly since: number;
  unexplainedMs: number;
  limit: string | undefined;
}

function describeCatalog({ servers }: Datacenter, service: string): string[] {
  return servers.getHealth(service).map(({ Service, Checks }) => {
    const checks = Checks.map(({ CheckID, Status }) => `${CheckID.replace(`:${Service.ID}`, "")} ${Status}`);
    return `${Service.ID} at ${Service.Address} [${Service.Tags.join()}]: ${checks.join(", ")}`;
  });
}

function describeApplication({ pod, runs, startedAt, isListening, isServing, isReady }: Application): string {
  const { name, uid, ip, isLeaving, hasEnded, canRegister, clock } = pod;
  const flags = Object.entries({ canRegister, isListening, isServing, isReady, isLeaving, hasEnded });
  const age = startedAt === undefined ? "is not running" : `began ${(clock.now - startedAt) / 1000} s ago`;
  return `${name} (${uid}) at ${ip}: run ${runs} ${age}; ${flags.flatMap(([flag, isSet]) => (isSet ? flag : [])).join(" ")}`;
}

export class Judge implements Verdict {
  readonly violations = new Set<string>();
  readonly exemptions = new Set<string>();
  private readonly outages: Outages;
  private episodes = new Map<string, Episode>();

  constructor(private readonly world: World) {
    this.outages = new Outages(world);
    world.cluster.api.onPatch = (pod, condition) => this.report(judgePatch(world, pod, condition));
    world.observers.push((change) => {
      if (change.type === "write") this.report(judgeWrite(world, change));
      if (change.type === "sweep") world.note(`the sweep finds that ${change.id} is ${change.status}`);
    });
  }

  /** Call it after each step. */
  observe(): void {
    const { world, episodes: previous } = this;
    this.outages.observe();
    this.episodes = new Map();

    for (const finding of [...compareWithTwin(world), ...findBrokenPromises(world)]) {
      const key = `${finding.rule}: ${finding.subject}`;
      if (this.episodes.has(key)) continue;

      const episode = previous.get(key) ?? { since: world.clock.now, unexplainedMs: 0, limit: undefined };
      this.episodes.set(key, episode);
      this.extend(episode, finding);
      if (episode.unexplainedMs > toleranceMs[finding.rule]) this.report(key, finding.service);
    }
    for (const address of world.strangers) this.report(`a request goes to a node without an agent: ${address}`);
  }

  private extend(episode: Episode, finding: Finding): void {
    const { world, outages } = this;
    const situation = { ...finding, world, outages, since: episode.since };
    const limit = limits.find(({ applies }) => applies(situation));

    episode.limit = limit?.name ?? episode.limit;
    episode.unexplainedMs = limit ? 0 : episode.unexplainedMs + stepMs;

    const isOverdue = world.clock.now - episode.since >= toleranceMs[finding.rule];
    if (isOverdue && episode.limit !== undefined) this.exemptions.add(`${episode.limit}: ${finding.rule}`);
  }

  private report(violation: string | undefined, service = ""): void {
    if (violation === undefined || this.violations.has(violation)) return;
    this.violations.add(violation);

    const { world } = this;
    const applications = world.cluster.pods.flatMap((pod) => pod.applications.filter((app) => app.service === service));
    const state = [
      ...describeCatalog(world.ours, service).map((line) => `ours: ${line}`),
      ...describeCatalog(world.twin, service).map((line) => `twin: ${line}`),
      ...applications.map((application) => `pod: ${describeApplication(application)}`),
    ];
    world.note([`VIOLATION ${violation}`, ...state].join("\n        "));
  }
}
