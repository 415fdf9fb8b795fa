import { officialSources, pinnedVersion } from "../../../lib/consul/releases";

export const mirrorDefaults = {
  version: pinnedVersion,
  arch: "amd64",
  from: officialSources.downloadMirror,
  imageFrom: "docker.io/hashicorp/consul",
};
