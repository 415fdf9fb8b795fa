import { describeClientApp } from "../support/local/client-suite";

describeClientApp({
  example: "node-app",
  prefix: "127.74.0",
  manifest: "kubernetes.yaml",
  key: "config/orders/data",
  command: (folder) => ["node", `${folder}/app.js`],
  exitCode: 0,
});
