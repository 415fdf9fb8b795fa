import * as pulumi from "@pulumi/pulumi";
import { unknownInPlan } from "../components/lifecycle";
import { formatDocsPath } from "../lib/util/hints";
import { daysUntil } from "../lib/util/timestamp";
import type { Expiry } from "./outputs";

/** The `daysLeft` output. A saved plan can be applied on a later day. */
export function buildDaysLeft(expiry: pulumi.Output<Expiry>): pulumi.Output<Record<keyof Expiry, number>> {
  return unknownInPlan(expiry.apply(countDaysLeft));
}

function countDaysLeft(expiry: Expiry): Record<keyof Expiry, number> {
  const now = new Date();
  const entries = Object.entries(expiry).map(([name, date]) => [name, daysUntil(new Date(date as string), now)]);
  return Object.fromEntries(entries) as Record<keyof Expiry, number>;
}

interface Warning {
  readonly event: string;
  readonly pastEvent: string;
  readonly fix: string;
}

const warnings: Readonly<Record<keyof Expiry, Warning>> = {
  ca: {
    event: "the CA certificate expires",
    pastEvent: "the CA certificate expired",
    fix: `Rotate the CA (${formatDocsPath("runbooks/certificate-expired.md")})`,
  },
  serverCertificate: {
    event: "a server certificate expires",
    pastEvent: "a server certificate expired",
    fix: "Run `pulumi up` to renew it",
  },
  gossipKey: {
    event: "the gossip key is due for rotation",
    pastEvent: "the gossip key was due for rotation",
    fix: `Rotate it (${formatDocsPath("operations/rotate.md")})`,
  },
};

/** Returns one line for each credential that has fewer than `warnDays` days left. */
export function listExpiryWarnings(dates: Expiry, warnDays: number): string[] {
  const daysLeft = Object.entries(countDaysLeft(dates)) as [keyof Expiry, number][];

  return daysLeft.flatMap(([name, days]) => {
    const { event, pastEvent, fix } = warnings[name];
    if (days < 0) return `${pastEvent} on ${dates[name]}. ${fix}`;

    return days < warnDays ? `${days} days left until ${event} (${dates[name]}). ${fix}` : [];
  });
}

/** Logs those warnings, in previews too. */
export function warnBeforeExpiry(expiry: pulumi.Output<Expiry>, warnDays: number): void {
  expiry.apply((dates) => {
    for (const warning of listExpiryWarnings(dates, warnDays)) void pulumi.log.warn(warning);
  });
}
