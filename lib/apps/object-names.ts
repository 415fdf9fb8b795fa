// An application's objects are named after it. Users' manifests contain these names.

export const tokenSecretSuffix = "-consul-token";

export const accessConfigMapSuffix = "-consul-access";

/** The environment variable, and the key in those ConfigMaps, that has the script of the pod hooks. */
export const hookVariable = "CONSUL_POD_HOOK";
