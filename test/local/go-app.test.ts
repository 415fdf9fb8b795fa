import { reservePrefix } from "../support/local/addresses";
import { describeClientApp } from "../support/local/client-suite";

describeClientApp({
  example: "go-app",
  prefix: reservePrefix(),
  manifest: "kubernetes.yaml",
  key: "config/orders/data",
  command: (binary) => [binary],
  exitCode: 0,
});
