// The earlier name of check-preview.ts. It remains for pipelines that still call it.
import { runAsScript } from "./check-preview";

runAsScript();
