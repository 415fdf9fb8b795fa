// Evaluates monitoring/rules.yaml on the metrics that real servers have exported.

import { execFile } from "child_process";
import { writeFileSync } from "fs";
import { join } from "path";
import { programDir } from "../../../cli/project/paths";
import { readProjectFile } from "../project/project-files";
import type { RealHistory } from "./real-cluster";

/** Returns the values of each series that the rules mention, in promtool's notation. */
function listSeries({ scrapes, names }: RealHistory): { series: string; values: string }[] {
  const used = new Set(["up", ...(readProjectFile("monitoring/rules.yaml").match(/\bconsul_\w+/g) ?? [])]);

  return names.flatMap((_name, i) => {
    const target = `job="consul-servers",consul_datacenter="dc1",instance="server-${i + 1}"`;
    const samples = scrapes.map(({ [i]: body = "" }) => {
      const lines = `up ${Number(body !== "")}\n${body}`.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm);
      const entries = [...lines].filter(([, name = ""]) => used.has(name));
      return new Map(entries.map(([, name, labels = "", value]) => [`${name}{${target},${labels}}`, value]));
    });

    const series = new Set(samples.flatMap((sample) => [...sample.keys()]));
    return [...series].map((name) => ({
      series: name,
      values: samples.map((sample) => sample.get(name) ?? "stale").join(" "),
    }));
  });
}

/** Returns each alert that has fired at any time, with its server. */
export async function listFiringRules(history: RealHistory, directory: string): Promise<string[]> {
  const query = {
    expr: 'count by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[1h]))',
    eval_time: `${(history.scrapes.length - 1) * 30}s`,
    exp_samples: [],
  };
  const test = { interval: "30s", input_series: listSeries(history), promql_expr_test: [query] };
  const file = join(directory, "rules.test.json");
  writeFileSync(
    file,
    JSON.stringify({
      rule_files: [join(programDir, "monitoring/rules.yaml")],
      evaluation_interval: "30s",
      tests: [test],
    }),
  );

  // promtool prints a result only if it differs from the expected one.
  const output = await new Promise<string>((resolve, reject) => {
    execFile("promtool", ["test", "rules", file], (error, stdout, stderr) => {
      if (error && !(stdout + stderr).includes("got:")) reject(new Error(stdout + stderr, { cause: error }));
      else resolve(stdout + stderr);
    });
  });

  const alerts = output.matchAll(/\{alertname="(\w+)"(?:, instance="([\w-]+)")?\}/g);
  return [...alerts].map(([, name, server = ""]) => `${name} ${server}`.trim()).sort();
}
