import { V1Deployment } from "@kubernetes/client-node";
import { readFileSync, writeFileSync } from "fs";
import { join } from "path";
import { parseAllDocuments } from "yaml";
import { programDir } from "../../cli/project/paths";
import { ports } from "../../lib/consul/config/node-config";
import { reservePrefix } from "../support/local/addresses";
import { launchPod } from "../support/local/conformance/example";
import { describeConformance } from "../support/local/conformance/suite";

// Runs the application container of examples/login. test/system/logins.test.ts covers the container that logs in.

const [, deployment] = parseAllDocuments(readFileSync(join(programDir, "examples/login/orders.yaml"), "utf8"));
const { command = [], args = [] } = (deployment?.toJS() as V1Deployment).spec?.template.spec?.containers[0] ?? {};

describeConformance({
  title: "login",
  prefix: reservePrefix(),
  capabilities: ["heartbeat"],
  prepare: () =>
    Promise.resolve(({ node, pod, token, directory }) => {
      const tokenFile = join(directory, "token");
      writeFileSync(tokenFile, token, { mode: 0o600 });

      return launchPod([...command, ...args], pod, {
        POD_IP: pod,
        POD_NAME: pod.replaceAll(".", "-"),
        CONSUL_HTTP_ADDR: `http://${node}:${ports.http}`,
        CONSUL_HTTP_TOKEN_FILE: tokenFile,
      });
    }),
});
