/** Runs examples/spring-stock in pods, with the host's Java runtime. */
import { spawnSync } from "child_process";
import { existsSync, readFileSync } from "fs";
import { cp } from "fs/promises";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { buildExample } from "../../../hack/tools/examples";
import { Cluster } from "./cluster";
import { deployStock, StockContainer } from "./workload";

export function findJavaHome(): string | undefined {
  const { stderr } = spawnSync("java", ["-XshowSettings:properties", "-version"], { encoding: "utf8" });
  return /java\.home = (.*)/.exec(stderr)?.[1];
}

/** Replaces the pods of `stock`, using the container spec in the manual. */
export async function deploySpringJar({ kubectl, nodes }: Cluster): Promise<void> {
  const jar = await buildExample("spring-stock");
  const javaHome = findJavaHome() ?? "";

  // Debian's runtime has links to /etc, and to optional packages.
  const filter = (path: string): boolean => existsSync(path) && !path.endsWith("/jmods");
  for (const { varLib } of nodes) {
    await cp(javaHome, join(varLib, "spring"), { recursive: true, dereference: true, filter });
    await cp(jar, join(varLib, "spring/stock.jar"));
  }

  const manual = readFileSync(join(programDir, "docs/operations/applications.md"), "utf8");
  const [, spec = ""] = /```yaml\n(envFrom:[^]*?)```/.exec(manual) ?? [];
  const container = {
    ...(parse(spec.replaceAll("orders", "stock")) as StockContainer),
    command: [
      "/spring/bin/java",
      "-XX:TieredStopAtLevel=1",
      "-XX:+UseSerialGC",
      "-Xmx128m",
      "-jar",
      "/spring/stock.jar",
    ],
    volumeMounts: [{ name: "spring", mountPath: "/spring" }],
  };
  await deployStock(kubectl, container, [{ name: "spring", hostPath: { path: "/var/lib/spring" } }]);
}
