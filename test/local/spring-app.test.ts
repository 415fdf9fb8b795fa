import { describeClientApp } from "../support/local/client-suite";

describeClientApp({
  example: "spring-app",
  prefix: "127.75.0",
  manifest: "spring-app/kubernetes.yaml",
  // A Spring profile has its own KV prefix.
  key: "config/orders,prod/data",
  command: (jar) => ["java", "-XX:TieredStopAtLevel=1", "-Xmx128m", "-Dspring.profiles.active=prod", "-jar", jar],
  exitCode: 143, // the JVM's exit code after SIGTERM
});
