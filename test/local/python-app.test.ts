import { describeClientApp } from "../support/local/client-suite";

describeClientApp({
  example: "python-app",
  prefix: "127.72.0",
  manifest: "kubernetes.yaml",
  key: "config/orders/data",
  command: (folder) => ["env", `PYTHONPATH=${folder}/lib`, "python3", `${folder}/app.py`],
  exitCode: 0,
});
