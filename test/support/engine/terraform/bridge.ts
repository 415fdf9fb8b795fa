// Pulumi's tls and random providers wrap Terraform's. The tests run those, and this file imitates only the wrapper
// (docs/contributing/assumptions/certificates.md).

import { isDeepStrictEqual } from "util";
import { unwrapSecrets } from "../../../../cli/offline/secret-values";
import { findTool } from "../../../../hack/tools/find";
import type { Provider } from "../provider-service";
import { getPluginVersion } from "../pulumi-cli";
import { ResourceType, Schema, startPlugin, Values } from "./plugin";

type BridgedName = "random" | "tls";

/** The providers keep no state, so all stacks share one process of each. */
const plugins: Partial<Record<BridgedName, ReturnType<typeof startPlugin>>> = {};

const toSnakeCase = (name: string): string => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
const toCamelCase = (name: string): string => name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());

/** Terraform needs every attribute, and has a list where Pulumi has a single nested object. */
function toTerraform(schema: Schema, properties: unknown): Values {
  const values = unwrapSecrets(properties) as Values;
  const unsupported = Object.keys(values).filter((key) => !key.startsWith("__") && !(toSnakeCase(key) in schema));
  if (unsupported.length > 0) throw new Error(`unsupported properties: ${unsupported.join(", ")}`);

  const converted: Record<string, unknown> = {};
  for (const [key, { block }] of Object.entries(schema)) {
    const value = values[toCamelCase(key)] ?? null;
    if (block) converted[key] = value === null ? [] : [toTerraform(block, value)];
    else converted[key] = value;
  }
  return converted;
}

function toPulumi(schema: Schema, values: Values): Values {
  const converted: Record<string, unknown> = {};
  for (const [key, { block }] of Object.entries(schema)) {
    const value = block ? (values[key] as Values[]).map((item) => toPulumi(block, item))[0] : values[key];
    if (value !== null && value !== undefined) converted[toCamelCase(key)] = value;
  }
  return converted;
}

/** @param olds undefined for a new resource */
async function planChange(type: ResourceType, olds: unknown, news: unknown) {
  const prior = olds === undefined ? null : toTerraform(type.schema, olds);
  const config = toTerraform(type.schema, news);

  const proposed = { ...config };
  for (const [key, { isComputed }] of Object.entries(type.schema)) if (isComputed) proposed[key] ??= prior?.[key];

  return { prior, config, ...(await type.plan(prior, proposed, config)) };
}

async function applyChange(type: ResourceType, olds: unknown, news: unknown): Promise<Values> {
  const { prior, planned, config } = await planChange(type, olds, news);
  return toPulumi(type.schema, await type.apply(prior, planned, config));
}

export function createBridgedProvider(name: BridgedName): Provider {
  async function openType(urn: string): Promise<ResourceType> {
    const types = await (plugins[name] ??= findTool(`terraform-provider-${name}`).then(startPlugin));
    const module = toSnakeCase(/:index\/(\w+):\w+::/.exec(urn)?.[1] ?? "");

    const type = types.get(module) ?? types.get(`${name}_${module}`);
    if (type === undefined) throw new Error(`the ${name} provider has no resource for ${urn}`);
    return type;
  }

  return {
    name,
    version: getPluginVersion(name),
    env: {},
    configure: () => undefined,
    invoke: (token) => Promise.reject(new Error(`the bridged provider cannot invoke ${token}`)),

    async check(urn, _olds, news) {
      const type = await openType(urn);
      await type.validate(toTerraform(type.schema, news));
      return { inputs: news };
    },

    async diff(_id, urn, olds, news) {
      const { prior, planned, replacing } = await planChange(await openType(urn), olds, news);
      return { changes: !isDeepStrictEqual(prior, planned), replaces: replacing.map(toCamelCase) };
    },

    async create(urn, news) {
      const outs = await applyChange(await openType(urn), undefined, news);
      return { id: String(outs.id), outs };
    },

    async read(id, urn, olds) {
      const type = await openType(urn);
      return { id, props: toPulumi(type.schema, await type.read(toTerraform(type.schema, olds))) };
    },

    update: async (_id, urn, olds, news) => ({ outs: await applyChange(await openType(urn), olds, news) }),

    // These resources exist only in the state.
    delete: () => Promise.resolve(),
  };
}
