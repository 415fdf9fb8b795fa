import { makers, pinnedVersion } from "../../../consul/releases";

export const mirrorDefaults = {
  version: pinnedVersion,
  arch: "amd64",
  from: makers.downloadMirror,
  imageFrom: "docker.io/hashicorp/consul",
};
