// Consul's ports are fixed, so clusters that run at the same time need different loopback addresses.

import { randomInt } from "crypto";
import { mkdirSync, readdirSync, readlinkSync, rmSync, symlinkSync } from "fs";
import { join } from "path";
import { getProcessIdentity } from "../../../lib/util/process-identity";

/** Holds a link from each reserved prefix to the PID of its owner. It is not in TMPDIR, which differs for each run. */
const reservations = `/tmp/consul-test-addresses-${process.getuid?.() ?? 0}`;

function removeStaleReservations(): void {
  for (const prefix of readdirSync(reservations)) {
    const link = join(reservations, prefix);
    try {
      if (getProcessIdentity(Number(readlinkSync(link))) === undefined) rmSync(link);
    } catch {
      // Another process has removed it.
    }
  }
}

/** Returns the first three octets of loopback addresses that no other test uses until this process exits. */
export function reservePrefix(): string {
  mkdirSync(reservations, { recursive: true });
  removeStaleReservations();

  for (;;) {
    // `npm start` and the tasks in hack/ use second octets below 100.
    const prefix = `127.${randomInt(100, 240)}.${randomInt(100, 255)}`;
    try {
      symlinkSync(String(process.pid), join(reservations, prefix));
      return prefix;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    }
  }
}
