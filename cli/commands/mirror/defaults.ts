import { officialSources } from "../../../lib/consul/versions/releases";
import { defaultControllerImage } from "../../../lib/controller/files";
import { defaultCacheImage } from "../../../lib/node-cache/config";

export const mirrorDefaults = {
  arch: "amd64",
  from: officialSources.downloadMirror,
  imageFrom: "docker.io/hashicorp/consul",
  cacheFrom: defaultCacheImage,
  controllerFrom: defaultControllerImage,
};
