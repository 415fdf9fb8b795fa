import type { OperationLock } from "../../../lib/consul/operation-lock";
import { readServersStack } from "../../deployment/servers-stack";
import { readStack } from "../../deployment/stack";
import { throwAsUsageError } from "../../framework/command";
import type { Operation } from "../../operation/runner";
import type { Plan } from "../../operation/steps";
import { planMove } from "./move";
import { planRemoval } from "./remove";
import { planReplacement } from "./replace";
import type { Request } from "./request";
import { planRestart } from "./restart";
import { openSession, ServerOptions } from "./session";

export async function createOperation(stackName: string, request: Request, options: ServerOptions): Promise<Operation> {
  const stack = await readServersStack(await readStack(stackName, options));
  const words = "server" in request ? ["replace", request.server] : [request.kind, ...request.servers];

  return {
    name: ["server", ...words].join(" "),
    clusters: [{ stack, options }],
    repairs: request.kind === "restart",
    plan: ({ lock }) => planRequest(stackName, request, options, lock).catch(throwAsUsageError),
  };
}

/** Works out the steps that remain of a request. Reads the stack again, because another operation may have changed it. */
async function planRequest(
  stackName: string,
  request: Request,
  options: ServerOptions,
  lock: OperationLock | undefined,
): Promise<Plan> {
  const selected = await readStack(stackName, options);
  const session = openSession(await readServersStack(selected), options, lock);

  switch (request.kind) {
    case "restart":
      return planRestart(session, request.servers);
    case "replace":
      return planReplacement(session, request.server);
    case "move":
      return planMove(session, selected, request.server, request.placement);
    case "remove":
      return planRemoval(session, selected, request.servers);
  }
}
