import { runStandalone } from "./components/pulumi/program";
import { ecsApi } from "./lib/alicloud/ecs-api";
import { loadCloudConfig, loadSettings } from "./settings";
import { createConsulStack } from "./stacks/consul";
import { withReadme } from "./stacks/readme";
import { selectExports } from "./stacks/stored-outputs";
import { withWarnings } from "./stacks/warnings";

export = runStandalone(() => {
  const settings = loadSettings();
  const outputs = createConsulStack(settings, ecsApi(loadCloudConfig()));

  return selectExports(withWarnings(withReadme(outputs, settings), settings), settings);
});
