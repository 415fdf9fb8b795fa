import * as pulumi from "@pulumi/pulumi";
import { setTimeout as sleep } from "timers/promises";
import { AclObject } from "../../consul/acl";
import { ConsulError, isSuccess, parseResponse, Request, Send } from "../../lib/consul-client";
import { hookBeforeUpdate } from "../hook";
import { valueOf } from "../value-of";
import { usualPause } from "./args";
import { progress, RefusedError } from "./way";

export interface GrantsArgs {
  /** Whose policies and tokens these are (consul/acl.ts). */
  readonly owner: string;
  /** Makes a way to ask the servers. */
  readonly send: () => Promise<Send>;
  /** For how long servers that do not answer are asked again. New servers answer after minutes. */
  readonly waitMinutes: number;
}

/**
 * Policies and tokens that `up` puts in place through a server. No resource below it, and nothing in the cloud: its inputs
 * are what was wanted last, without the secrets, and a hook has Consul follow before Pulumi notes a change.
 */
export class Grants extends pulumi.ComponentResource {
  constructor(
    name: string,
    args: GrantsArgs,
    objects: pulumi.Output<AclObject[]>,
    opts: pulumi.ComponentResourceOptions,
  ) {
    const preview = pulumi.runtime.isDryRun();
    const hook = hookBeforeUpdate(name, async () => {
      if (!preview) await putWhenAnswered(name, args, await valueOf(objects));
    });
    const grants = pulumi.unsecret(objects.apply((all) => all.map(withoutSecret)));
    super("consul:index:Grants", name, { grants }, { ...opts, hooks: { beforeCreate: [hook], beforeUpdate: [hook] } });
    this.registerOutputs();
  }
}

function withoutSecret({ content }: AclObject): unknown {
  return JSON.parse(content, (key, value: unknown) => (key === "SecretID" ? undefined : value));
}

async function putWhenAnswered(name: string, args: GrantsArgs, objects: readonly AclObject[]): Promise<void> {
  const deadline = Date.now() + args.waitMinutes * 60_000;
  for (;;) {
    try {
      await putGrants(await args.send(), args.owner, objects);
      return;
    } catch (error) {
      const { message } = error as Error;
      if (error instanceof RefusedError || Date.now() >= deadline) {
        throw new pulumi.RunError(`${name}: not all policies and tokens are in place: ${message}`);
      }
      progress(`${name}: the servers are asked again: ${message}`);
      await sleep(usualPause);
    }
  }
}

interface Listed {
  readonly ID: string;
  readonly AccessorID: string;
  readonly Name: string;
  readonly Description: string;
}

/**
 * Puts an owner's policies and tokens in place, and revokes what else has the owner's mark, as scripts/acl.sh does where it
 * reaches the servers. What Consul refuses keeps nothing else from being done.
 * @throws what was not done; a RefusedError where Consul refuses something for what it says
 */
export async function putGrants(send: Send, owner: string, objects: readonly AclObject[]): Promise<void> {
  const lists = ["acl/tokens", "acl/policies"].map((path): Request => ({ method: "GET", path }));
  const [tokens = [], policies = []] = (await send(lists)).map((response) => parseResponse(response) as Listed[]);
  // By the names of their files (consul/acl.ts).
  const there = new Map<string, { readonly path: string; readonly Description: string }>();
  for (const one of tokens) there.set(`token.${one.AccessorID}.json`, { ...one, path: `acl/token/${one.AccessorID}` });
  for (const one of policies) there.set(`policy.${one.Name}.json`, { ...one, path: `acl/policy/${one.ID}` });
  const wanted = new Set(objects.map(({ file }) => file));
  const left = [...there].filter(([file, { Description }]) => Description.endsWith(`[${owner}]`) && !wanted.has(file));
  const requests: Request[] = [
    ...left.map(([, { path }]) => ({ method: "DELETE" as const, path })),
    ...objects.map(({ file, content }) => {
      const path = there.get(file)?.path ?? `acl/${file.replace(/\..*/, "")}`;
      return { method: "PUT" as const, path, body: JSON.stringify(JSON.parse(content)) };
    }),
  ];
  const done = await send(requests);
  const problems = done.filter((response) => !isSuccess(response)).map((response) => new ConsulError(response).message);
  if (problems.length === 0) return;
  const Kind = problems.some((problem) => refused.test(problem)) ? RefusedError : Error;
  throw new Kind(problems.join("; "));
}

/** As scripts/acl.sh has it (docs/facts/consul.md, "ACLs and tokens"). */
const refused = /: (\d+ )?(Failed to parse ACL rules|Invalid )|: 400 /;
