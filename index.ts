import * as pulumi from "@pulumi/pulumi";
import { explainCreateFailures } from "./components/create-failures";
import {
  disableUnneededSourceMaps,
  exitWhenInterrupted,
  exitWhenOrphaned,
  repairUncaughtStackTraces,
  withRejectionHandlers,
} from "./components/error-reporting";
import { skipPromiseStackTraces } from "./components/promise-stacks";
import { replaceDefaultProviders } from "./components/providers";
import { ecsApi } from "./lib/alicloud/ecs-api";
import { loadCloudConfig, loadSettings } from "./settings";
import { createConsulStack } from "./stacks/consul";
import { withReadme } from "./stacks/readme";

disableUnneededSourceMaps();
skipPromiseStackTraces();
exitWhenInterrupted();
exitWhenOrphaned();
repairUncaughtStackTraces();

pulumi.runtime.registerStackTransformation(explainCreateFailures);
replaceDefaultProviders();

const outputs = createConsulStack(loadSettings(), ecsApi(loadCloudConfig()));

export = withRejectionHandlers(withReadme(outputs));
