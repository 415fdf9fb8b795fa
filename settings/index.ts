export { loadCloudConfig } from "./cloud";
export { loadSettings, readDeployedSettings, readSettings } from "./load";
export { parseDeployedSettings, parseSettings } from "./parse";
export type * from "./schema";
export { jsonSchema, schema } from "./schema";
export { SettingsError } from "./validation";
