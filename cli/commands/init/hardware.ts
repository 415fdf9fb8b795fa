import { CloudApi } from "../../../lib/alicloud/api";
import { Image, listImageInstanceTypes, listPublicImages } from "../../../lib/alicloud/ecs-queries";
import * as stock from "../../../lib/alicloud/stock-queries";
import { Environment, Hardware } from "./model";

/** Hardware, and the zones in which all of it is in stock. */
export interface Offer extends Hardware {
  readonly zones: readonly string[];
}

/** In order of preference. The strict patterns leave out variants, such as images with GPU drivers. */
const imageFamilies = ["x64", "arm64"].flatMap((architecture) => [
  new RegExp(`^ubuntu_24_04_${architecture}_20G_alibase_\\d{8}\\.vhd$`),
  new RegExp(`^debian_13_\\d+_${architecture}_20G_alibase_\\d{8}\\.vhd$`),
]);

/** ESSD Entry is left out: it is too slow for Raft under load, and few instance types take it. */
const diskCategories = ["cloud_essd", "cloud_auto"];

/** Non-burstable x86 types with 2 vCPUs, in order of preference. */
export function listInstanceTypes(environment: Environment): string[] {
  const generations = ["7", "8i", "9i", "8a", "7a", "6"];
  const with8GiB = [...generations.map((generation) => `ecs.g${generation}.large`), "ecs.u1-c1m4.large"];
  const with4GiB = [...generations.map((generation) => `ecs.c${generation}.large`), "ecs.u1-c1m2.large"];
  return environment === "prod" ? with8GiB : [...with4GiB, ...with8GiB];
}

/** Returns a function that lists the offers in order of preference. It queries the disks of a type only on demand. */
export async function findOffers(
  api: CloudApi,
  zones: readonly string[],
  instanceTypes: readonly string[],
): Promise<() => AsyncIterable<Offer>> {
  const images = await findCurrentImages(api);
  const stocks = await Promise.all(
    zones.map(async (zone) => ({
      zone,
      types: await stock.listInstanceTypesInStock(api, zone),
      dataDisks: await stock.listDataDisksInStock(api, zone),
    })),
  );

  const getImage = (type: string) => images.find(({ types }) => types.includes(type));
  if (!instanceTypes.some(getImage)) {
    const ids = images.map(({ id }) => id).join(", ");
    throw new Error(`${instanceTypes.join(", ")}: not available in ${api.region} with ${ids}. Try --instance-type`);
  }

  return async function* () {
    for (const instanceType of instanceTypes) {
      const imageId = getImage(instanceType)?.id;
      if (imageId === undefined) continue;

      const disksByZone = new Map<string, string[]>();
      for (const { zone, dataDisks } of stocks.filter(({ types }) => types.includes(instanceType))) {
        const systemDisks = await stock.listSystemDisksInStock(api, zone, instanceType);
        disksByZone.set(
          zone,
          systemDisks.filter((category) => dataDisks.includes(category)),
        );
      }

      for (const diskCategory of diskCategories) {
        const inStock = zones.filter((zone) => disksByZone.get(zone)?.includes(diskCategory));
        if (inStock.length > 0) yield { instanceType, diskCategory, imageId, zones: inStock };
      }
    }
  };
}

/** The newest image of each family that supports metadata tokens, with the instance types that can run it. */
async function findCurrentImages(api: CloudApi): Promise<{ id: string; types: string[] }[]> {
  const usable = (await listPublicImages(api)).filter(isUsable).sort((a, b) => b.createdAt.localeCompare(a.createdAt));
  const current = imageFamilies.flatMap((family) => usable.find(({ id }) => family.test(id)) ?? []);
  if (current.length === 0) {
    throw new Error(
      `${api.region} has no public Ubuntu 24.04 or Debian 13 image that supports metadata tokens. Copy a stack file ` +
        "from the repository instead, and set consul:servers.imageId to an image of your own",
    );
  }

  return Promise.all(
    current.map(async ({ id }) => ({ id, types: (await listImageInstanceTypes(api, id)).map((type) => type.id) })),
  );
}

/** The cloud-init of both families supports tokens, so an image counts unless the API says otherwise. */
function isUsable({ status, supportsCloudInit, supportsMetadataTokens }: Image): boolean {
  return status === "Available" && supportsCloudInit && supportsMetadataTokens !== false;
}
