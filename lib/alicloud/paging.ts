/** Lists the items of an action that takes a page number, starting at 1. */
export async function listByPageNumber<Item>(
  getPage: (pageNumber: number) => Promise<{ items: readonly Item[] | undefined; total: number | undefined }>,
): Promise<Item[]> {
  const all: Item[] = [];
  for (let pageNumber = 1; ; pageNumber++) {
    const { items = [], total = Infinity } = await getPage(pageNumber);
    all.push(...items);
    // An empty page also ends the list, because items can be deleted after the total was counted.
    if (items.length === 0 || all.length >= total) return all;
  }
}

/** Lists the items of an action that returns a token for the next page. */
export async function listByToken<Item>(
  getPage: (token: string | undefined) => Promise<{ items: readonly Item[] | undefined; next: string | undefined }>,
): Promise<Item[]> {
  const all: Item[] = [];
  let token: string | undefined;
  do {
    const { items = [], next } = await getPage(token);
    all.push(...items);
    token = next;
  } while (token);
  return all;
}
