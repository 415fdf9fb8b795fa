import { parseSettings, SettingsError } from "../../settings";

/** What is said of settings, a line for each mistake; "" where they are right. */
export function mistakesIn(given: Readonly<Record<string, unknown>>): string {
  try {
    parseSettings(given);
  } catch (error) {
    if (error instanceof SettingsError) {
      return error.issues.map(({ key, message: accepted }) => `${key}: ${accepted}`).join("\n");
    }
    throw error;
  }
  return "";
}
