import { Deployment } from "@pulumi/kubernetes/apps/v1/deployment";
import { Job } from "@pulumi/kubernetes/batch/v1/job";
import { ConfigMap } from "@pulumi/kubernetes/core/v1/configMap";
import { Provider } from "@pulumi/kubernetes/provider";
import * as pulumi from "@pulumi/pulumi";
import { appAccess, consulOutputs } from "consul-alicloud-outputs";
import { readdirSync, readFileSync } from "fs";
import { join } from "path";

const config = new pulumi.Config();
const name = "orders";
const port = 8080;
const namespace = config.require("namespace");
const consul = consulOutputs(new pulumi.StackReference(config.require("consulStack")));
const provider = new Provider("cluster", {
  kubeconfig: config.getSecret("kubeconfig"),
  context: config.get("context"),
});
const labels = { "app.kubernetes.io/name": name };
const withProvider = { provider };

/** The address of the agent on the pod's node, and a least-privilege token for the container. */
const environment = (app: string) => appAccess(consul, app).apply(({ environment }) => [...environment]);
const unprivileged = {
  allowPrivilegeEscalation: false,
  readOnlyRootFilesystem: true,
  runAsNonRoot: true,
  runAsUser: 1000,
  runAsGroup: 1000,
  capabilities: { drop: ["ALL"] },
};
const podDefaults = {
  automountServiceAccountToken: false,
  securityContext: { seccompProfile: { type: "RuntimeDefault" } },
};

/** Creates an immutable, auto-named ConfigMap. Changing the files replaces it, which rolls the pods. */
function files(what: string, data: Record<string, string>): ConfigMap {
  return new ConfigMap(`${name}-${what}`, { metadata: { namespace, labels }, data, immutable: true }, withProvider);
}

// Write the configuration to Consul KV before any pod starts, using a token that can write only those keys. The
// application's own token can only read them. Changing the file creates a new Job, which runs once.
const settings = files("settings", { data: readFileSync(join(__dirname, "orders.yaml"), "utf8") });
const configured = new Job(
  `${name}-configure`,
  {
    metadata: { namespace, labels },
    spec: {
      backoffLimit: 5,
      template: {
        metadata: { labels: { "app.kubernetes.io/name": `${name}-configure` } },
        spec: {
          ...podDefaults,
          restartPolicy: "OnFailure",
          containers: [
            {
              name: "configure",
              image: consul.consulImage,
              command: ["consul", "kv", "put", `config/${name}/data`, "@/settings/data"],
              env: environment(`${name}-config`),
              resources: { requests: { cpu: "10m", memory: "64Mi" }, limits: { memory: "128Mi" } },
              securityContext: unprivileged,
              volumeMounts: [{ name: "settings", mountPath: "/settings", readOnly: true }],
            },
          ],
          volumes: [{ name: "settings", configMap: { name: settings.metadata.name } }],
        },
      },
    },
  },
  withProvider,
);

const app = join(__dirname, "app");
const program = files(
  "program",
  Object.fromEntries(readdirSync(app).map((file) => [file, readFileSync(join(app, file), "utf8")])),
);
// Undefined if the Consul stack has no controller.
const controller = appAccess(consul, name).apply((access) => access.controller);
const probe = (path: string) => ({ httpGet: { path, port: "http" }, periodSeconds: 5, timeoutSeconds: 3 });

const deployment = new Deployment(
  name,
  {
    metadata: { name, namespace, labels },
    spec: {
      replicas: config.requireNumber("replicas"),
      revisionHistoryLimit: 10,
      selector: { matchLabels: labels },
      strategy: { type: "RollingUpdate", rollingUpdate: { maxSurge: "25%", maxUnavailable: 0 } },
      template: {
        // The token's accessor ID. Rotating the token triggers a rolling restart of the pods.
        metadata: { labels, annotations: { "consul-token": appAccess(consul, name).accessorId } },
        spec: {
          ...podDefaults,
          // Holds a rollout until the new pod passes in Consul.
          readinessGates: controller.apply((fields) => fields?.pod.readinessGates ?? []),
          terminationGracePeriodSeconds: controller.apply((fields) => fields?.pod.terminationGracePeriodSeconds ?? 30),
          topologySpreadConstraints: [
            {
              maxSkew: 1,
              topologyKey: "kubernetes.io/hostname",
              whenUnsatisfiable: "ScheduleAnyway",
              labelSelector: { matchLabels: labels },
            },
          ],
          containers: [
            {
              name,
              image: config.require("image"),
              command: ["node", "/app/server.js"],
              env: appAccess(consul, name).apply((access) => [
                ...access.environment,
                { name: "SERVICE_NAME", value: name },
                { name: "PORT", value: String(port) },
                // The preStop sleep drains the pod, so the application need not.
                ...(access.controller ? [{ name: "DRAIN_SECONDS", value: "0" }] : []),
              ]),
              ports: [{ name: "http", containerPort: port }],
              livenessProbe: { ...probe("/health/live"), initialDelaySeconds: 30, failureThreshold: 3 },
              readinessProbe: { ...probe("/health"), failureThreshold: 2 },
              lifecycle: controller.apply((fields) => fields?.container.lifecycle ?? {}),
              resources: { requests: { cpu: "50m", memory: "64Mi" }, limits: { memory: "256Mi" } },
              securityContext: unprivileged,
              volumeMounts: [{ name: "program", mountPath: "/app", readOnly: true }],
            },
          ],
          volumes: [{ name: "program", configMap: { name: program.metadata.name } }],
        },
      },
    },
  },
  { provider, dependsOn: [configured] },
);

/** The application's name in Consul DNS. */
export const address = pulumi.interpolate`${deployment.metadata.name}.service.consul`;
/** The application's datacenter. */
export const datacenter = consul.datacenter;
