import { reservePrefix } from "../support/local/addresses";
import { describeClientApp } from "../support/local/client-suite";

describeClientApp({
  example: "node-app",
  prefix: reservePrefix(),
  manifest: "kubernetes.yaml",
  key: "config/orders/data",
  command: (folder) => ["node", `${folder}/app.js`],
  exitCode: 0,
});
