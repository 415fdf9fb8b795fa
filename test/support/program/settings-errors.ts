import { parseSettings, SettingsError } from "../../../settings";
import { addMissingSettings } from "../../../settings/required";

/** Validates settings and returns one `key: message` line per issue. Empty if the settings are valid, or only lack required ones. */
export function getSettingsErrors(input: Readonly<Record<string, unknown>>): string {
  try {
    parseSettings(addMissingSettings(input));
    return "";
  } catch (error) {
    if (!(error instanceof SettingsError)) throw error;
    return error.issues.map(({ key, message }) => `${key}: ${message}`).join("\n");
  }
}
