export { CloudConfig, loadCloudConfig, ProviderBlock } from "./cloud";
export { loadSettings } from "./load";
export { SettingsError, ValidationIssue } from "./mistakes";
export { parseSettings } from "./parse";
export { jsonSchema, schema } from "./schema";
export type * from "./schema";
export { collectWarnings } from "./warnings";

export type { ProviderBlock as Block } from "./cloud"; // ALIAS
export type { ValidationIssue as Mistake } from "./mistakes"; // ALIAS
export { collectWarnings as warningsOf } from "./warnings"; // ALIAS
