/** The only replica of a service is killed, and a pod of another service gets its address and opens its port at once. */
import type { Program } from "./controller/program";
import { isPassing, lookUp } from "./judge/lookups";
import type { Shape } from "./kubernetes/shape";
import { Random } from "./random";
import { plainShape, wait } from "./rollout";
import { stepMs, World } from "./world";

export interface AddressReuse {
  readonly ownCheck: Shape["ownCheck"];
  /** If so, nothing reports that its container has exited. */
  readonly isDeletedByForce: boolean;
}

/** @returns for how long callers find the dead instance once the kubelet has reported, in the 30 s that follow */
export async function measureMisdirectedMs(
  program: Program,
  seed: number,
  { ownCheck, isDeletedByForce }: AddressReuse,
): Promise<number> {
  const world = new World(new Random(`reuse ${seed}`), program, { isEmpty: true });
  const { cluster, ours } = world;
  const [node] = cluster.nodes;
  if (node === undefined) throw new Error("the world has no node");

  const pod = cluster.createPod("orders-1", { ...plainShape, ownCheck }, 1, node);
  await wait(world, 20_000 - stepMs);
  if (lookUp(ours, "orders", isPassing).length === 0) throw new Error("the instance does not pass");

  if (isDeletedByForce) cluster.deletePodByForce(pod);
  pod.end();
  const next = cluster.createPod("stock-1", { ...plainShape, name: "stock", services: ["stock"] }, 1, node);
  next.respond = () => "success";
  await wait(world, 3 * stepMs);
  if (next.ip !== pod.ip) throw new Error("the address is not reused");

  let misdirectedMs = 0;
  for (let elapsedMs = 0; elapsedMs < 30_000; elapsedMs += stepMs) {
    if (lookUp(ours, "orders", isPassing).length > 0) misdirectedMs += stepMs;
    await world.step();
  }
  return misdirectedMs;
}
