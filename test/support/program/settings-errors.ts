import { parseSettings, SettingsError } from "../../../settings";

/** Validates settings and returns one `key: message` line per issue. Empty if the settings are valid. */
export function getSettingsErrors(input: Readonly<Record<string, unknown>>): string {
  try {
    parseSettings(input);
    return "";
  } catch (error) {
    if (!(error instanceof SettingsError)) throw error;
    return error.issues.map(({ key, message }) => `${key}: ${message}`).join("\n");
  }
}
