/** Runs examples/spring-stock in pods, with the host's Java runtime. */
import { spawnSync } from "child_process";
import { existsSync, readFileSync } from "fs";
import { cp, rm } from "fs/promises";
import { join } from "path";
import { parse } from "yaml";
import { programDir } from "../../../cli/project/paths";
import { buildExample } from "../../../hack/tools/examples";
import { createTempDir } from "../runner/temp-dir";
import { Cluster } from "./cluster";
import { imageRegistry, writeAppArchive } from "./images";
import { DeploymentManifest, StockChanges } from "./workload";

export function findJavaHome(): string | undefined {
  const { stderr } = spawnSync("java", ["-XshowSettings:properties", "-version"], { encoding: "utf8" });
  return /java\.home = (.*)/.exec(stderr)?.[1];
}

export const springRepository = `${imageRegistry}/spring-stock`;

/** The second one serves and passes its probes, but does not register. */
export const springTags = { working: "1", unregistered: "2" } as const;

/** Builds the images, and imports them on each node that lacks them. They know nothing of Consul's address or token. */
export async function importSpringImages({ nodes }: Cluster): Promise<void> {
  const missing = nodes.filter(({ varLib }) => !existsSync(join(varLib, "spring.tar")));
  if (missing.length === 0) return;

  const directory = createTempDir();
  const java = join(directory, "java");
  // Debian's runtime has links to /etc, and to optional packages.
  const filter = (path: string): boolean => existsSync(path) && !path.endsWith("/jmods");
  await cp(findJavaHome() ?? "", java, { recursive: true, dereference: true, filter });

  const Cmd = ["/java/bin/java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx128m", "-jar", "/stock.jar"];
  const Env = ["SPRING_APPLICATION_NAME=stock", "GREETING=stock ${HOSTNAME}"];
  await writeAppArchive(
    directory,
    { java, "stock.jar": await buildExample("spring-stock") },
    {
      [`${springRepository}:${springTags.working}`]: { Cmd, Env },
      [`${springRepository}:${springTags.unregistered}`]: {
        Cmd,
        Env: [...Env, "SPRING_CLOUD_CONSUL_DISCOVERY_REGISTER=false"],
      },
    },
  );

  for (const node of missing) {
    await cp(join(directory, "images.tar"), join(node.varLib, "spring.tar"));
    await node.run("ctr --namespace k8s.io images import /var/lib/spring.tar && : >/var/lib/spring.tar");
  }
  await rm(directory, { recursive: true });
}

/** @returns the pod spec of the manual, changed to run the jar */
export async function installSpringJar(cluster: Cluster): Promise<StockChanges> {
  await importSpringImages(cluster);

  const manifest = readFileSync(join(programDir, "examples/plain/deployment.yaml"), "utf8");
  const { spec } = parse(manifest.replaceAll("orders", "stock")) as DeploymentManifest;
  const { containers, ...pod } = spec.template.spec;

  return {
    container: { ...containers[0], image: `${springRepository}:${springTags.working}`, command: undefined },
    pod,
  };
}
