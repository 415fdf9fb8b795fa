// A program is a script that a server does not need to become a voter. User data can name it by its digest instead of
// including it. It then travels with the upload (user-data-upload.ts), and the instance keeps it (converge.sh).
import { buildAlertProgram } from "../alerts/alerts";
import { scriptFile } from "../consul/config/instance-layout";
import { digest } from "../consul/config/secrets";
import { ConsulFile } from "../consul/node";
import { readApiScript } from "../consul/scripts";

/** User data never includes the first. It includes the others if it has room, so that they run from the first boot. */
export function listPrograms(): ConsulFile[] {
  return [
    buildAlertProgram(),
    scriptFile("host/shared/oss-put.sh"),
    scriptFile("host/shared/snapshot.sh"),
    scriptFile("host/shared/watchdog.sh"),
    scriptFile("host/server/catch-up.sh", readApiScript("host/server/catch-up.sh")),
  ];
}

/** How user data names a program. */
export function formatProgramReference({ path, content }: ConsulFile): string {
  return `${path}:${digest(content)}`;
}

export function findReferencedPrograms(userData: string): ConsulFile[] {
  return listPrograms().filter((program) => userData.includes(formatProgramReference(program)));
}
