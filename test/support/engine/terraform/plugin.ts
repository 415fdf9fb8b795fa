// A client of a Terraform provider. It uses version 5 of the plugin protocol, on a Unix socket.

import * as grpc from "@grpc/grpc-js";
import { spawn } from "child_process";
import { once } from "events";
import { rmSync } from "fs";
import { Socket } from "net";
import { pack, unpack } from "./msgpack";
import { encodeMessage, readField, readRepeated } from "./protobuf";

export type Values = Readonly<Record<string, unknown>>;

/** The attributes and nested blocks of a resource, by name. */
export type Schema = Readonly<Record<string, Attribute>>;

interface Attribute {
  readonly isComputed: boolean;
  readonly block?: Schema;
}

interface Plan {
  readonly planned: Values;
  /** The attributes that require a replacement. */
  readonly replacing: readonly string[];
}

/** One type of resource. The `prior` state of a new resource is null. */
export interface ResourceType {
  readonly schema: Schema;
  validate(config: Values): Promise<unknown>;
  read(prior: Values): Promise<Values>;
  plan(prior: Values | null, proposed: Values, config: Values): Promise<Plan>;
  apply(prior: Values | null, planned: Values, config: Values): Promise<Values>;
}

/** Field numbers in tfplugin5.proto, by message. */
const fields = {
  response: { state: 1, resourceSchemas: 2, requiresReplace: 2 },
  mapEntry: { key: 1, value: 2 },
  schema: { block: 2 },
  block: { attributes: 2, blockTypes: 3 },
  attribute: { name: 1, computed: 6 },
  nestedBlock: { name: 1, block: 2 },
  dynamicValue: { msgpack: 1 },
  attributePath: { steps: 1 },
  step: { attributeName: 1 },
  diagnostic: { summary: 2, detail: 3 },
};

/** The field of each method's response that has its errors and warnings. */
const diagnosticsFields = {
  GetSchema: 4,
  ValidateResourceTypeConfig: 1,
  ReadResource: 2,
  PlanResourceChange: 4,
  ApplyResourceChange: 3,
};

type Method = keyof typeof diagnosticsFields;

const pluginEnv = {
  // The protocol's fixed greeting.
  TF_PLUGIN_MAGIC_COOKIE: "d602bf8f470bc67ca7faa0386276bbdd4330efaf76d1a219cb4d6991ca9872b2",
  PLUGIN_PROTOCOL_VERSIONS: "5",
  TF_LOG_SDK: "off",
  // Dates are in local time, which is rarely UTC for a user.
  TZ: "Asia/Shanghai",
};

/** Starts a provider, which ends with this process. @returns its resource types, by names such as `tls_private_key` */
export async function startPlugin(binary: string): Promise<Map<string, ResourceType>> {
  const address = `unix:${await spawnPlugin(binary)}`;
  const client = new grpc.Client(address, grpc.credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });

  const entries = readRepeated(await call(client, "GetSchema", encodeMessage()), fields.response.resourceSchemas);
  return new Map(
    entries.map((entry) => {
      const name = readField(entry, fields.mapEntry.key).toString();
      const schema = parseBlock(readField(entry, fields.mapEntry.value, fields.schema.block));
      return [name, createResourceType(client, name, schema)];
    }),
  );
}

/** @returns the path of its socket */
async function spawnPlugin(binary: string): Promise<string> {
  // A provider does not notice that its parent has ended, so a shell waits for the end of stdin.
  const script = '"$0" & exec >&-; read -r _; kill $!';
  const child = spawn("/bin/sh", ["-c", script, binary], {
    env: pluginEnv,
    stdio: ["pipe", "pipe", "ignore"],
    detached: true,
  });

  const handshake = String(await Promise.race([once(child.stdout, "data"), once(child.stdout, "end")]));
  child.unref();
  for (const pipe of [child.stdin, child.stdout]) if (pipe instanceof Socket) pipe.unref();

  const socket = /\|unix\|([^|]+)\|grpc/.exec(handshake)?.[1];
  if (socket === undefined) throw new Error(`${binary} did not start as a Terraform provider: "${handshake}"`);

  process.once("exit", () => rmSync(socket, { force: true }));
  return socket;
}

/** @throws for a warning too, because a user would see it in every update */
async function call(client: grpc.Client, method: Method, request: Buffer): Promise<Buffer> {
  const unchanged = (bytes: Buffer): Buffer => bytes;
  const response = await new Promise<Buffer>((resolve, reject) => {
    client.makeUnaryRequest(`/tfplugin5.Provider/${method}`, unchanged, unchanged, request, (error, bytes) =>
      error ? reject(error) : resolve(bytes ?? Buffer.alloc(0)),
    );
  });

  const problems = readRepeated(response, diagnosticsFields[method]).map((diagnostic) =>
    [readField(diagnostic, fields.diagnostic.summary), readField(diagnostic, fields.diagnostic.detail)].join(": "),
  );
  if (problems.length > 0) throw new Error(problems.join("\n"));
  return response;
}

function parseBlock(message: Buffer): Schema {
  const schema: Record<string, Attribute> = {};

  for (const attribute of readRepeated(message, fields.block.attributes)) {
    const isComputed = readRepeated(attribute, fields.attribute.computed).length > 0;
    schema[readField(attribute, fields.attribute.name).toString()] = { isComputed };
  }
  for (const nested of readRepeated(message, fields.block.blockTypes)) {
    const block = parseBlock(readField(nested, fields.nestedBlock.block));
    schema[readField(nested, fields.nestedBlock.name).toString()] = { isComputed: false, block };
  }
  return schema;
}

function createResourceType(client: grpc.Client, name: string, schema: Schema): ResourceType {
  const send = (method: Method, ...values: readonly (Values | null)[]): Promise<Buffer> =>
    call(client, method, encodeMessage(name, ...values.map((value) => encodeMessage(pack(value)))));

  return {
    schema,
    validate: (config) => send("ValidateResourceTypeConfig", config),
    read: (prior) => send("ReadResource", prior).then(parseState),
    plan: (prior, proposed, config) => send("PlanResourceChange", prior, proposed, config).then(parsePlan),
    apply: (prior, planned, config) => send("ApplyResourceChange", prior, planned, config).then(parseState),
  };
}

function parseState(response: Buffer): Values {
  return unpack(readField(response, fields.response.state, fields.dynamicValue.msgpack)) as Values;
}

function parsePlan(response: Buffer): Plan {
  const replacing = readRepeated(response, fields.response.requiresReplace).map((path) =>
    readField(path, fields.attributePath.steps, fields.step.attributeName).toString(),
  );
  return { planned: parseState(response), replacing };
}
