import { Action } from "../../../lib/alicloud/actions";
import { EcsClient } from "../../../lib/alicloud/ecs-client";
import { RpcParams } from "../../../lib/alicloud/rpc";
import { Account } from "./account";

/** Flattened request parameters. The parameter in the path of a ROA request is `id`. */
export type Params = Readonly<Partial<Record<string, string>>>;

/** A RAM user or role. */
export interface Identity {
  readonly kubeconfig: string;
}

/** The actions on running instances, which only simulated-cloud.ts serves. */
type InstanceAction = Exclude<
  `ecs:${Parameters<EcsClient>[0]}`,
  "ecs:DescribeDisks" | "ecs:DescribeInstances" | "ecs:DescribeResourcesModification"
>;

/** For each action of a product, a function that returns the response body or throws an ErrorResponse. */
export type Handlers<Product extends string> = Record<
  Extract<Exclude<Action, InstanceAction>, `${Product}:${string}`>,
  (account: Account, params: Params, caller?: Identity) => object
>;

export class ErrorResponse extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    message = code,
  ) {
    super(message);
  }
}

/** Flattens parameters to names such as `Tag.1.Key`. The SDK has a function for this, but is slow to load. */
export function flattenParams(nested: object, prefix = ""): Record<string, string> {
  const params: Record<string, string> = {};
  for (const [key, value] of Object.entries(nested as RpcParams)) {
    const name = `${prefix}${Array.isArray(nested) ? Number(key) + 1 : key}`;
    if (typeof value === "object") Object.assign(params, flattenParams(value, `${name}.`));
    else if (value !== undefined) params[name] = String(value);
  }
  return params;
}

/** The values of a list parameter: `Name.1`, `Name.2` and so on. */
export function getList(params: Params, name: string): string[] {
  return Object.entries(params).flatMap(([key, value = ""]) => (key.startsWith(`${name}.`) ? [value] : []));
}

/** Whether a value passes a filter parameter, which is optional. */
export function matches(filter: string | undefined, value: string): boolean {
  return filter === undefined || filter === value;
}

export function getNumberedPage<Item>(account: Account, params: Params, all: readonly Item[]) {
  const PageSize = Math.min(Number(params.PageSize ?? params.page_size ?? 10), account.maxPageSize);
  const PageNumber = Number(params.PageNumber ?? params.page_number ?? 1);
  const items = all.slice((PageNumber - 1) * PageSize, PageNumber * PageSize);
  return { items, paging: { PageNumber, PageSize, TotalCount: all.length } };
}

export function getTokenPage<Item>(account: Pick<Account, "maxPageSize">, params: Params, all: readonly Item[]) {
  const start = Number(params.NextToken ?? 0);
  const end = start + Math.min(Number(params.MaxResults ?? params.MaxResult ?? 10), account.maxPageSize);
  return { items: all.slice(start, end), NextToken: end < all.length ? String(end) : "" };
}
