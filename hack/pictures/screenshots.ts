import { mkdtempSync, rmSync } from "fs";
import { tmpdir } from "os";
import { join } from "path";
import type { Page } from "playwright-core";
import { runUntilInterrupted } from "../../cli/framework/signals";
import { Cluster, loopbackConfig } from "../../cli/local-cluster/supervisor";
import type { Progress } from "../../cli/tools/progress";
import { ports } from "../../lib/consul/config";
import { openBrowser } from "./browser";

/** The sample services in the screenshots. */
const services = [
  { name: "orders", tag: "v2", instances: 3 },
  { name: "payments", tag: "v1", instances: 2 },
  { name: "stock", tag: "v1", instances: 3 },
  { name: "users", tag: "v3", instances: 2 },
] as const;

/**
 * Starts a local cluster and takes screenshots of the Consul UI.
 * @returns PNG images, keyed by file name
 * @throws if Chromium is not on PATH, or the Consul binary was built without the UI
 */
export async function captureScreenshots(progress: Progress): Promise<Record<string, Buffer>> {
  const browser = await openBrowser();
  if (!browser) throw new Error("Chromium was not found on PATH. Install it (on Debian: apt-get install chromium)");

  const dir = mkdtempSync(join(tmpdir(), "screens-"));
  const cluster = new Cluster({ dir, config: loopbackConfig("127.24.0"), onCrash: progress });
  const capture = async () => {
    for (const step of cluster.steps()) await step.run(progress);
    await registerServices(cluster);

    const page = await browser.newPage({ viewport: { width: 1280, height: 760 }, deviceScaleFactor: 1 });
    const token = JSON.stringify(await readUiToken(cluster));
    await page.addInitScript(`localStorage.setItem("consul:token", '${token}')`);

    const uiUrl = `http://${cluster.node("server-1").address}:${ports.http}/ui/${cluster.datacenter}`;
    return {
      "ui-services.png": await screenshotPage(page, `${uiUrl}/services`, "payments"),
      "ui-nodes.png": await screenshotPage(page, `${uiUrl}/nodes`, "agent-3"),
    };
  };

  try {
    const result = await runUntilInterrupted(cluster, capture);
    if (typeof result === "string") throw new Error(`interrupted by ${result}`);
    return result;
  } finally {
    await browser.close();
    rmSync(dir, { recursive: true, force: true });
  }
}

async function registerServices(cluster: Cluster): Promise<void> {
  for (const { name, tag, instances } of services) {
    for (let i = 1; i <= instances; i++) {
      const Check = { TTL: "24h", Status: "passing", Name: "heartbeat" };
      const body = { ID: `${name}-${i}`, Name: name, Tags: [tag], Port: 8080, Check };
      await cluster.api(`agent-${i}`).put("agent/service/register", body);
    }
  }

  await cluster.waitFor("some services are missing from the catalog", async () => {
    const catalog = await cluster.api("server-1").get<object>("catalog/services");
    for (const { name } of services) {
      if (!(name in catalog)) throw new Error(`${name} is not registered`);
    }
  });
}

/** Returns the management token in the format that the UI keeps in local storage after a login. */
async function readUiToken(cluster: Cluster): Promise<object> {
  const { AccessorID } = await cluster.api("server-1").get<{ AccessorID: string }>("acl/token/self");
  return { AccessorID, SecretID: cluster.managementToken };
}

async function screenshotPage(page: Page, url: string, expectedText: string): Promise<Buffer> {
  await page.goto(url);
  await page.getByText(expectedText, { exact: true }).first().waitFor();
  // The text appears before the slide-in animation has finished.
  await page.waitForTimeout(1000);
  return page.screenshot();
}
