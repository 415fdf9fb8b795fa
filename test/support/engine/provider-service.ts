// The gRPC service of a fake provider. The SDK's own serves one provider per process, discards the provider's
// configuration, and cannot compare two configurations.

import * as grpc from "@grpc/grpc-js";
import { PluginInfo } from "@pulumi/pulumi/proto/plugin_pb";
import { IResourceProviderServer, ResourceProviderService } from "@pulumi/pulumi/proto/provider_grpc_pb";
import * as proto from "@pulumi/pulumi/proto/provider_pb";
import { Status } from "@pulumi/pulumi/proto/status_pb";
import type * as sdk from "@pulumi/pulumi/provider";
import { Any } from "google-protobuf/google/protobuf/any_pb";
import { Empty } from "google-protobuf/google/protobuf/empty_pb";
import { JavaScriptValue, Struct } from "google-protobuf/google/protobuf/struct_pb";
import { promisify } from "util";
import { unwrapSecrets } from "../../../cli/offline/secret-values";
import { diffConfig, isUnauthorized, ProviderConfig } from "./kubernetes-config";

type Operations = Required<Pick<sdk.Provider, "create" | "delete">>;

export interface Provider extends Operations {
  /** Such as `kubernetes`. */
  readonly name: string;
  readonly version: string;
  readonly env: NodeJS.ProcessEnv;
  configure(config: ProviderConfig): void;
  check(urn: string, olds: unknown, news: unknown, randomSeed: Uint8Array): Promise<sdk.CheckResult>;
  diff(id: string, urn: string, olds: object, news: object, ignoreChanges: string[]): Promise<sdk.DiffResult>;
  read(id: string, urn: string, outputs: object, inputs: object): Promise<sdk.ReadResult & { inputs?: object }>;
  update(id: string, urn: string, olds: object, news: object, ignoreChanges: string[]): Promise<sdk.UpdateResult>;
  invoke(token: string, args: object): Promise<sdk.InvokeResult>;
}

/** A create or an update that has failed halfway. The engine stores these outputs. */
export class PartialFailure extends Error {
  readonly metadata = new grpc.Metadata();

  constructor(id: string, outputs: object, cause: unknown) {
    super((cause as Error).message);

    const failure = new proto.ErrorResourceInitFailed().setId(id).setProperties(toStruct(outputs));
    const details = new Any();
    details.pack(failure.setReasonsList([this.message]).serializeBinary(), "pulumirpc.ErrorResourceInitFailed");
    const status = new Status().setCode(grpc.status.UNKNOWN).setMessage(this.message).setDetailsList([details]);
    this.metadata.add("grpc-status-details-bin", Buffer.from(status.serializeBinary()));
  }
}

export function getType(urn: string): string {
  return urn.split("::")[2]?.split("$").at(-1) ?? "";
}

const { DIFF_SOME, DIFF_NONE } = proto.DiffResponse.DiffChanges;

const toStruct = (value: unknown): Struct => Struct.fromJavaScript((value ?? {}) as Record<string, JavaScriptValue>);
const fromStruct = (struct: Struct | undefined): object => struct?.toJavaScript() ?? {};
const parseConfig = (struct: Struct | undefined) => unwrapSecrets(fromStruct(struct)) as ProviderConfig;

function toHandler<Request, Response>(
  respond: (request: Request) => Response | Promise<Response>,
): grpc.handleUnaryCall<Request, Response> {
  return ({ request }, callback) => {
    Promise.resolve(request)
      .then(respond)
      .then(
        (response) => callback(null, response),
        (error: unknown) => callback(error as Error),
      );
  };
}

function diffKubernetesConfig(request: proto.DiffRequest): proto.DiffResponse {
  const { diffs, replaces } = diffConfig(parseConfig(request.getOlds()), parseConfig(request.getNews()));
  return new proto.DiffResponse()
    .setChanges(diffs.length > 0 ? DIFF_SOME : DIFF_NONE)
    .setDiffsList(diffs)
    .setReplacesList(replaces);
}

/** Other methods fail with UNIMPLEMENTED. */
function createHandlers(provider: Provider, stderr: NodeJS.WritableStream): Partial<IResourceProviderServer> {
  const isKubernetes = provider.name === "kubernetes";
  let config: ProviderConfig = {};
  let isUnreachable: boolean | undefined;

  function requireAccess(): void {
    isUnreachable ??= isKubernetes && isUnauthorized(config, provider.env, stderr);
    if (isUnreachable) throw new Error("configured Kubernetes cluster is unreachable");
  }

  return {
    ...(isKubernetes && { diffConfig: toHandler(diffKubernetesConfig) }),
    getPluginInfo: toHandler(() => new PluginInfo().setVersion(provider.version)),
    getSchema: toHandler(() => new proto.GetSchemaResponse().setSchema("{}")),
    cancel: toHandler(() => new Empty()),

    configure: toHandler((request) => {
      config = parseConfig(request.getArgs());
      provider.configure(config);

      // The engine then unwraps the secrets, and marks the same properties of each response as secret.
      if (provider.name === "alicloud") return new proto.ConfigureResponse();
      return new proto.ConfigureResponse().setAcceptsecrets(true).setAcceptresources(true).setAcceptoutputs(true);
    }),

    invoke: toHandler(async (request) => {
      const result = await provider.invoke(request.getTok(), fromStruct(request.getArgs()));
      return new proto.InvokeResponse().setReturn(toStruct(result.outputs));
    }),

    check: toHandler(async (request) => {
      const result = await provider.check(
        request.getUrn(),
        fromStruct(request.getOlds()),
        fromStruct(request.getNews()),
        request.getRandomseed_asU8(),
      );
      const failures = (result.failures ?? []).map(({ property, reason }) =>
        new proto.CheckFailure().setProperty(property).setReason(reason),
      );
      return new proto.CheckResponse().setInputs(toStruct(result.inputs)).setFailuresList(failures);
    }),

    diff: toHandler(async (request) => {
      const [olds, news] = [fromStruct(request.getOlds()), fromStruct(request.getNews())];
      const result = await provider.diff(request.getId(), request.getUrn(), olds, news, request.getIgnorechangesList());
      return new proto.DiffResponse()
        .setChanges(result.changes ? DIFF_SOME : DIFF_NONE)
        .setReplacesList(result.replaces ?? [])
        .setDeletebeforereplace(result.deleteBeforeReplace ?? false);
    }),

    create: toHandler(async (request) => {
      requireAccess();
      const result = await provider.create(request.getUrn(), fromStruct(request.getProperties()));
      return new proto.CreateResponse().setId(result.id).setProperties(toStruct(result.outs));
    }),

    read: toHandler(async (request) => {
      requireAccess();
      const [outputs, inputs] = [fromStruct(request.getProperties()), fromStruct(request.getInputs())];
      const result = await provider.read(request.getId(), request.getUrn(), outputs, inputs);
      const response = new proto.ReadResponse().setId(result.id ?? "").setProperties(toStruct(result.props));
      return result.inputs ? response.setInputs(toStruct(result.inputs)) : response;
    }),

    update: toHandler(async (request) => {
      requireAccess();
      const [olds, news] = [fromStruct(request.getOlds()), fromStruct(request.getNews())];
      const result = await provider.update(
        request.getId(),
        request.getUrn(),
        olds,
        news,
        request.getIgnorechangesList(),
      );
      return new proto.UpdateResponse().setProperties(toStruct(result.outs));
    }),

    delete: toHandler(async (request) => {
      requireAccess();
      await provider.delete(request.getId(), request.getUrn(), fromStruct(request.getProperties()));
      return new Empty();
    }),
  };
}

/** Serves a provider on a free loopback port. */
export async function serveProvider(
  provider: Provider,
  stderr: NodeJS.WritableStream = process.stderr,
): Promise<{ port: number; stop: () => void }> {
  const server = new grpc.Server({ "grpc.max_receive_message_length": 400 * 1024 * 1024 });
  server.addService(ResourceProviderService, createHandlers(provider, stderr) as grpc.UntypedServiceImplementation);

  const port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", grpc.ServerCredentials.createInsecure());
  return { port, stop: () => server.forceShutdown() };
}
