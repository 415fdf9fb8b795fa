import { z } from "zod";
import { rule } from "../validation";
import { list, oneOf, secret, stringMap, text } from "./values";

// Reusable schemas for Kubernetes values: quantities, images, tolerations and pod metadata.

/** The multiplier of each Kubernetes quantity suffix (docs/contributing/assumptions/kubernetes.md). */
const decimalSuffixes = { n: 1e-9, u: 1e-6, m: 1e-3, "": 1, k: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15, E: 1e18 };
const binarySuffixes = { Ki: 2 ** 10, Mi: 2 ** 20, Gi: 2 ** 30, Ti: 2 ** 40, Pi: 2 ** 50, Ei: 2 ** 60 };
const multipliers: Readonly<Record<string, number>> = { ...decimalSuffixes, ...binarySuffixes };
const quantityPattern = /^(\d+\.?\d*|\.\d+)([eE][+-]?\d+|[numkMGTPE]|[KMGTPE]i)?$/;

/** Converts a Kubernetes quantity to a number. Returns NaN for any other string. */
export function parseQuantity(value: string): number {
  const [, count, suffix = ""] = quantityPattern.exec(value) ?? [];
  const isExponent = /^[eE]./.test(suffix);
  return isExponent ? Number(`${count}${suffix}`) : Number(count) * (multipliers[suffix] ?? NaN);
}

/**
 * A Kubernetes quantity, written as a string or a number.
 * @param min catches typos such as 40 for 40Gi
 */
function quantity(expected: string, min: number, max = Infinity) {
  const error = `must be ${expected}`;
  return z
    .union([z.number(), z.string()], { error })
    .transform(String)
    .refine((value) => parseQuantity(value) >= min && parseQuantity(value) <= max, { error })
    .meta({ title: "quantity" });
}

const cpus = quantity("a CPU quantity such as 1, 0.5 or 200m", 0.001, 1000);

export const bytes = (example: string) =>
  quantity(`a size with a unit, such as ${example}: Kubernetes reads a plain number as bytes`, 2 ** 20);

export const image = text(
  "an image pinned by digest or by a tag other than latest, such as registry-vpc.cn-hangzhou.aliyuncs.com/ops/consul:2.0.1",
  /^(?!.*:latest(@|$))[^\s:@]+(:\d+\/[^\s:@]+)?(:[^\s:@/]+|(:[^\s:@/]+)?@sha256:[0-9a-f]{64})$/,
).meta({ title: "image" });

export const imageRegistry = text(
  "a registry and namespace with no scheme, tag or trailing slash, such as registry-vpc.cn-hangzhou.aliyuncs.com/ops",
  /^[a-z0-9][a-z0-9.-]*(:\d+)?(\/[a-z0-9][a-z0-9._-]*)*$/,
);

export const registryCredentials = z.strictObject({
  username: text("a registry user name without a colon", /^[^\s:]+$/).describe("User name for the registry."),
  password: secret(text("a password or access token on one line", /^[^\r\n]+$/)).describe(
    "Password or access token. Set it with `--secret --path`.",
  ),
  server: text(
    "a registry host with no scheme or path, such as crpi-example-vpc.cn-hangzhou.personal.cr.aliyuncs.com",
    /^[a-z0-9][a-z0-9.-]*(:\d+)?$/,
  )
    .optional()
    .describe("Host of the registry. If not set, the registry of the Consul image (the `consulImage` output)."),
});

export function secretName(expected: string): z.ZodString {
  return text(expected, /^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/);
}

const toleration = z.strictObject({
  key: z.string().optional(),
  operator: oneOf("Exists", "Equal").optional(),
  value: z.string().optional(),
  effect: oneOf("NoSchedule", "PreferNoSchedule", "NoExecute").optional(),
  tolerationSeconds: z.int({ error: "must be an integer (seconds)" }).optional(),
});

export const tolerations = list(toleration, "a list of tolerations")
  .check(
    rule((entries, report) => {
      for (const [i, { key, operator, value, effect, tolerationSeconds }] of entries.entries()) {
        if (!key && operator !== "Exists") report([i, "operator"], "must be Exists if key is empty");
        if (value && operator === "Exists") report([i, "value"], "must be empty if operator is Exists");
        if (tolerationSeconds !== undefined && effect !== "NoExecute") {
          report([i, "tolerationSeconds"], "requires effect NoExecute: no other effect evicts running pods");
        }
      }
    }),
  )
  // The title keeps the fields of a toleration out of the reference tables. Kubernetes documents them.
  .meta({ title: "list of tolerations" });

/** A label or annotation key: a name with an optional DNS prefix. */
const metadataKey = /^([a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?\/)?[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?$/;
/** Labels that Services, controllers and this program use to select pods. */
const reservedLabel =
  /^(app\.kubernetes\.io\/(name|component)|([a-z-]+\.)?(statefulset|apps|batch)\.kubernetes\.io\/.*|controller-(revision-hash|uid)|job-name|pod-template-.*)$/;
const labelValue = /^([A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?)?$/;

const podLabels = stringMap("a map of labels").check(
  rule((labels, report) => {
    for (const [key, value] of Object.entries(labels)) {
      if (!metadataKey.test(key)) {
        report([key], "must be a valid label key such as team or example.com/team", key);
      } else if (reservedLabel.test(key)) {
        report([key], "this label is reserved: Kubernetes and this stack use it to select pods");
      } else if (!labelValue.test(value)) {
        report([key], "must be a valid label value: at most 63 letters, digits, hyphens, dots and underscores");
      }
    }
  }),
);

const podAnnotations = stringMap("a map of annotations").check(
  rule((annotations, report) => {
    for (const key of Object.keys(annotations)) {
      if (!metadataKey.test(key)) report([key], "must be a valid annotation key such as example.com/logs", key);
    }
  }),
);

/**
 * The `podLabels` and `podAnnotations` settings.
 * @param pods which pods they apply to, for the descriptions
 */
export const podMetadata = (pods: string) => ({
  podLabels: podLabels.default({}).describe(`Labels to add to ${pods}.`),
  podAnnotations: podAnnotations.default({}).describe(`Annotations to add to ${pods}.`),
});

/** For the agent, and for its cache: enough for 60 pods that call ten services each (docs/operations/sizing.md). */
export const prodCpuRequest = "400m";

interface ResourceDefaults {
  readonly cpu: string;
  /** Only for the description: `applyProdCpuRequests` sets it. */
  readonly prodCpu?: string;
  readonly memory: string;
  readonly memoryLimit: string;
  /** Whether the component lowers the CPU request to the limit. */
  readonly lowersCpuRequest?: boolean;
}

export const resources = (defaults: ResourceDefaults) =>
  z
    .strictObject({
      requests: z
        .strictObject({
          cpu: cpus
            .prefault(defaults.cpu)
            .describe(
              `CPU request of the container.${defaults.prodCpu ? ` In \`prod\`, the default is ${defaults.prodCpu}.` : ""}`,
            ),
          memory: bytes("256Mi").prefault(defaults.memory).describe("Memory request of the container."),
        })
        .prefault({})
        .describe("Resource requests of the container."),
      limits: z
        .strictObject({
          cpu: cpus.optional().describe("CPU limit of the container. Unlimited if not set."),
          memory: bytes("1Gi")
            .prefault(defaults.memoryLimit)
            .describe("Memory limit of the container. The container is killed if it exceeds the limit."),
        })
        .prefault({})
        .describe("Resource limits of the container."),
    })
    .check(
      rule(({ requests, limits }, report) => {
        for (const resource of ["cpu", "memory"] as const) {
          const limit = limits[resource];
          if (limit === undefined || parseQuantity(requests[resource]) <= parseQuantity(limit)) continue;
          if (resource === "cpu" && defaults.lowersCpuRequest) continue;
          report(
            ["limits", resource],
            `must be at least requests.${resource} (${requests[resource]}): Kubernetes rejects a pod whose request exceeds its limit`,
          );
        }
      }),
    )
    .prefault({})
    .describe("Kubernetes resource requests and limits of the container.");
