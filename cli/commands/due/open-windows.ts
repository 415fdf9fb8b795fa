import { projectDir } from "../../../local/project-dir";
import { blockOf, readStackFile, stackNames } from "../../../local/stack-file";
import { isOpen } from "../../../operate/window";
import { schema, Settings } from "../../../settings";
import { mistakesOf } from "../../../settings/mistakes";

export interface OpenWindows {
  /** The stacks whose maintenance window is open. */
  readonly stacks: readonly string[];
  /** One message per stack file whose window could not be read. */
  readonly errors: readonly string[];
}

/** Checks every stack file in a directory. One invalid file must not stop maintenance of the other stacks. */
export function findStacksWithOpenWindow(now: Date, directory = projectDir): OpenWindows {
  const stacks: string[] = [];
  const errors: string[] = [];

  for (const stack of stackNames(directory)) {
    try {
      const window = readWindow(stack, directory);
      if (window !== undefined && isOpen(window, now)) stacks.push(stack);
    } catch (error) {
      errors.push((error as Error).message);
    }
  }
  return { stacks, errors };
}

/** @throws if the window is encrypted or invalid */
function readWindow(stack: string, directory: string): Settings["maintenance"] {
  const file = `Pulumi.${stack}.yaml`;
  const key = "consul:maintenance";

  const { config, unread } = readStackFile(stack, directory);
  if (unread.some((path) => path.startsWith(key))) {
    throw new Error(`${file}: ${key} is encrypted. Set it again without --secret`);
  }
  if (config[key] === undefined) return undefined;

  const input = { maintenance: blockOf(config, key) };
  const { data, error } = schema.pick({ maintenance: true }).safeParse(input);
  if (data) return data.maintenance;

  const isSecret = () => false;
  const describeUnknownKey = () => "unknown setting";
  const messages = mistakesOf(error, input, isSecret, describeUnknownKey).map(
    ({ key, value, accepted }) => `consul:${key}: ${JSON.stringify(value)} - ${accepted}`,
  );
  throw new Error(`${file}: ${messages.join("; ")}`);
}
