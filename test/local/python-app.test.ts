import { reservePrefix } from "../support/local/addresses";
import { describeClientApp } from "../support/local/client-suite";

describeClientApp({
  example: "python-app",
  prefix: reservePrefix(),
  manifest: "kubernetes.yaml",
  key: "config/orders/data",
  command: (folder) => ["env", `PYTHONPATH=${folder}/lib`, "python3", `${folder}/app.py`],
  exitCode: 0,
});
