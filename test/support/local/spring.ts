import { logToStderr } from "../../../cli/tools/progress";
import { buildExample, Example, ToolchainMissingError } from "../../../hack/tools/examples";

/** Returns the path of a Spring example's jar. Skips the test if Java or Maven is missing. */
export async function buildSpringJar(context: Mocha.Context, example: Example): Promise<string> {
  try {
    return await buildExample(example, logToStderr);
  } catch (error) {
    if (!(error instanceof ToolchainMissingError)) throw error;
    console.log(`      skipped: ${error.message}`);
    return context.skip();
  }
}

export async function buildSpringCommand(context: Mocha.Context, example: Example): Promise<string[]> {
  const jar = await buildSpringJar(context, example);
  return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx128m", "-jar", jar];
}
