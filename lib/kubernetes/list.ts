import type { KubernetesApi } from "./api";
import type { ObjectMeta } from "./pod";

/** Holds one page at a time, because a large cluster's pods take gigabytes. */
export async function* listObjects<T>(api: KubernetesApi, path: string): AsyncGenerator<T & { metadata: ObjectMeta }> {
  let next = "";
  do {
    const { body } = await api("GET", `${path}?${new URLSearchParams({ limit: "500", continue: next }).toString()}`);
    const page = JSON.parse(body) as { metadata: { continue?: string }; items: (T & { metadata: ObjectMeta })[] };
    yield* page.items;
    next = page.metadata.continue ?? "";
  } while (next !== "");
}
