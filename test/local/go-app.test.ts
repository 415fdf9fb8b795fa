import { describeClientApp } from "../support/local/client-suite";

describeClientApp({
  example: "go-app",
  prefix: "127.73.0",
  manifest: "kubernetes.yaml",
  key: "config/orders/data",
  command: (binary) => [binary],
  exitCode: 0,
});
