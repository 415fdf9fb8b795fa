import { execFileSync } from "child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "fs";
import { delimiter, dirname, join } from "path";
import { applyDue } from "../../../cli/commands/due/apply";
import { reportDue } from "../../../cli/commands/due/report";
import type { StackOutputs } from "../../../cli/deployment/stack";
import { stackConfig } from "../../../cli/project/stack-file";
import { readSettings } from "../../../settings";
import { createTempDir } from "../runner/temp-dir";

/** What a checkout deploys. */
export interface Source {
  /** Config by full key. No preview shows a change of it, as for `gate.skip`. */
  readonly config: Readonly<Record<string, string>>;
  /** Stands for the program, its packages and its contents folders. Only a preview shows a change of it. */
  readonly program: string;
}

export interface DeployOptions {
  /** A self-managed backend records nothing about a killed update. */
  readonly result?: "succeeded" | "failed" | "in-progress" | "killed";
  readonly environment?: Readonly<Record<string, string>>;
  readonly message?: string | undefined;
}

interface ScheduleOptions {
  readonly certificateDue: boolean;
  readonly patches?: boolean | undefined;
  readonly component?: string;
  /** Whether `pulumi up` fails, if the schedule runs it. */
  readonly fails?: boolean;
  /** The committed stack file that supplies the other settings. */
  readonly stack?: string;
}

interface ScheduleResult {
  readonly status: number;
  readonly output: string;
  /** Whether it ran `pulumi up`. */
  readonly updated: boolean;
}

interface HistoryEntry extends DeployOptions {
  readonly kind: string;
  readonly startTime: string;
  readonly config: Source["config"];
}

const secretKeys = ["consul:contentsSecrets", "alicloud:secretKey"];
const insideWindow = new Date("2026-11-30T18:30:00Z");

/** test/engine/schedule.test.ts runs the schedule with the real CLI. */
const fakePulumi = `#!/bin/sh
state=\${0%/*}
case "$*" in
  "stack history"*--show-secrets*) cat "$state/history-with-secrets" ;;
  "stack history"*) cat "$state/history" ;;
  "stack output"*) cat "$state/servers-version" ;;
  "config --json"*) printf '{'; cat config "$state/esc"; echo '}' ;;
  "config get consul:contents"*) [ -e "$state/contents-diff" ] ;;
  "config get"*) exit 255 ;;
  preview*--expect-no-changes*)
    cmp -s program "$state/program" || { echo "error: no changes were expected" >&2; exit 1; } ;;
  preview*)
    [ ! -e "$state/digest" ] || exec cat "$state/digest"
    steps='{"op":"update","urn":"urn:pulumi:prod::consul::pulumi:providers:kubernetes::cluster"}'
    cmp -s program "$state/program" || steps='{"op":"update","urn":"urn:pulumi:prod::consul::a:b:C::consul-1"}'
    echo "{\\"steps\\":[$steps]}" ;;
  up*) { git rev-parse HEAD; printf '%s\\n' "$@"; } >"$state/up"; exit "$(cat "$state/up-status")" ;;
  *) exit 2 ;;
esac
`;

/** `contents diff` finds a difference whenever it runs. */
const fakeNpm = `#!/bin/sh
case "$*" in *--json) cat "\${0%/*}/contents-diff" ;; esac
[ "$1" = ci ]
`;

/** A stack in a real Git repository, with a fake Pulumi backend. */
export class ScheduledStack {
  private readonly directory = createTempDir();
  readonly repository = join(this.directory, "repository");
  private readonly sources = new Map<string, Source>();
  private readonly history: HistoryEntry[] = [];

  /** The newest commit of the default branch. */
  head = "";
  merged: Source = {
    config: { "consul:version": "2.1.1", "consul:downloadSha256": "1".repeat(64), "consul:contentsSecrets": "{}" },
    program: "0",
  };
  /** The config from the stack's ESC environment. */
  esc: Source["config"] = { "consul:datacenter": "dc1", "alicloud:secretKey": "0" };
  /** What runs. */
  live = this.merged;
  /** The stack's output, which only a successful update changes. */
  private consulVersion = "";

  /** @param files further files of the repository, by path */
  constructor(files: Readonly<Record<string, string>> = {}) {
    for (const [path, text] of Object.entries({ ...files, "package.json": "{}", "package-lock.json": "{}" })) {
      mkdirSync(dirname(join(this.repository, path)), { recursive: true });
      writeFileSync(join(this.repository, path), text);
    }
    writeFileSync(join(this.directory, "pulumi"), fakePulumi, { mode: 0o755 });
    writeFileSync(join(this.directory, "npm"), fakeNpm, { mode: 0o755 });

    this.git("init", "--quiet");
    this.merge(this.merged);
  }

  merge(source: Source): void {
    writeFileSync(join(this.repository, "config"), `${formatEntries(source.config)},`);
    writeFileSync(join(this.repository, "program"), source.program);
    this.git("add", ".");
    this.git("commit", "--quiet", "--allow-empty", "--message", "merge");

    this.head = this.git("rev-parse", "HEAD");
    this.merged = source;
    this.sources.set(this.head, source);
  }

  /** Runs `pulumi up` in a checkout of the default branch. Any other source is an uncommitted change. */
  deploy(source = this.merged, { result = "succeeded", environment, message }: DeployOptions = {}): void {
    const config = { ...this.esc, ...source.config };
    this.live = { config: result === "killed" ? this.live.config : config, program: source.program };
    if (result === "succeeded") this.consulVersion = config["consul:version"] ?? "";
    if (result === "killed") return;

    this.history.unshift({
      kind: "update",
      result,
      message,
      startTime: new Date(this.history.length * 60_000).toISOString(),
      environment: { "git.head": this.head, "git.dirty": String(source !== this.merged), ...environment },
      config,
    });
  }

  record(kind: "refresh" | "destroy", result: "succeeded" | "failed"): void {
    this.history.unshift({ kind, result, startTime: "", config: this.merged.config });
  }

  /** Writes a file of the fake backend. */
  write(name: string, text: string): void {
    writeFileSync(join(this.directory, name), text);
  }

  /** Runs `due --apply` inside the maintenance window, and deploys what it passes to `pulumi up`. */
  async runSchedule(options: ScheduleOptions): Promise<ScheduleResult> {
    const { certificateDue, patches, component, fails = false, stack = "prod" } = options;
    this.write("up-status", fails ? "255" : "0");
    this.write("program", this.live.program);
    this.write("esc", formatEntries(this.esc));
    this.write("history", formatHistory(this.history, false));
    this.write("history-with-secrets", formatHistory(this.history, true));

    const never = "2099-01-01T00:00:00Z";
    const expiry = { ca: never, gossipKey: never, serverCertificate: certificateDue ? "2026-12-20T00:00:00Z" : never };
    const outputs = { consulVersion: this.consulVersion, expiry } as unknown as StackOutputs;
    const settings = readSettings({ ...stackConfig(stack), ...this.merged.config });
    const deployment = {
      name: stack,
      project: "consul",
      settings,
      outputs,
      directory: undefined,
      ...(component && { component }),
    };

    const { status, output } = await this.capture(async () => {
      const report = await reportDue(deployment, insideWindow, { directory: this.repository, patches });
      process.stderr.write(report.formatText(false));
      return applyDue(report, this.repository);
    });
    return { status, output, updated: this.deployScheduledUpdate(fails ? "failed" : "succeeded") };
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }

  private deployScheduledUpdate(result: "succeeded" | "failed"): boolean {
    const file = join(this.directory, "up");
    if (!existsSync(file)) return false;

    const [commit = "", ...args] = readFileSync(file, "utf8").split("\n");
    rmSync(file);
    const listValues = (flag: string) => args.filter((_, i) => args[i - 1] === flag);

    const { config, program } = this.sources.get(commit) ?? this.merged;
    const overrides = Object.fromEntries(listValues("--config").map((text) => text.split("=") as [string, string]));
    const [message] = listValues("--message");
    this.deploy(
      { config: { ...config, ...overrides }, program },
      { result, message, environment: { "git.head": commit } },
    );
    return true;
  }

  private async capture(run: () => Promise<number>): Promise<{ status: number; output: string }> {
    const { PATH = "" } = process.env;
    const write = process.stderr.write.bind(process.stderr);
    let output = "";

    process.env.PATH = `${this.directory}${delimiter}${PATH}`;
    process.stderr.write = (text: string) => Boolean((output += text));
    try {
      const status = await run();
      return { status, output };
    } finally {
      process.env.PATH = PATH;
      process.stderr.write = write;
    }
  }

  private git(...args: string[]): string {
    const identity = ["-c", "user.name=t", "-c", "user.email=t@example.com"];
    return execFileSync("git", [...identity, ...args], { cwd: this.repository, encoding: "utf8" }).trim();
  }
}

function toConfigValues(config: Source["config"], showSecrets: boolean): object {
  const entries = Object.entries(config).map(([key, value]): [string, object] => {
    const secret = secretKeys.includes(key);
    return [key, secret && !showSecrets ? { secret } : { value, secret }];
  });
  return Object.fromEntries(entries);
}

/** The members of a JSON object, without its braces. */
function formatEntries(config: Source["config"]): string {
  return JSON.stringify(toConfigValues(config, true)).slice(1, -1);
}

function formatHistory(history: readonly HistoryEntry[], showSecrets: boolean): string {
  return JSON.stringify(history.map((entry) => ({ ...entry, config: toConfigValues(entry.config, showSecrets) })));
}
