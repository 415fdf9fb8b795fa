import { sendTestAlert } from "../../../lib/alerts/alerts";
import { formatCommand, formatDocsPath } from "../../../lib/util/hints";
import { runOnHost, Transport } from "../../../lib/transport/transport";
import { explain } from "./context";
import { fail, HopCheck, pass } from "./report";

/**
 * Sends a test message from one server. It is never retried, because a message that times out may still arrive.
 * @param stack as a suggested command must name it
 */
export async function checkAlerts(servers: Transport, stack: string): Promise<HopCheck> {
  try {
    return await sendFromServer(servers);
  } catch (error) {
    const fix = `Check the servers with \`${formatCommand("status", stack)}\``;
    return fail("alerts", `cannot send a test message: ${explain(error)}`, fix);
  }
}

async function sendFromServer(servers: Transport): Promise<HopCheck> {
  const host = (await servers.list()).find(({ status }) => status === "Running");
  if (host === undefined) throw new Error("no server is running");

  const result = await runOnHost(servers, host, sendTestAlert, 60);
  if ("problem" in result) throw new Error(`${host.name}: ${result.problem}`);

  const outcome = result.output.trim();
  if (outcome === "sent") return pass("alerts", `the webhook accepted a test message from ${host.name}`);
  if (outcome === "not deployed") return fail("alerts", `${host.name} has no alerts configured yet`, "Run `pulumi up`");

  const fix = `Check consul:alerts and the servers' route out (${formatDocsPath("operations/alerts.md#troubleshooting")})`;
  return fail("alerts", `${host.name} ${outcome}`, fix);
}
