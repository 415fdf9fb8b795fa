// An application's objects are named after it. Users' manifests contain these names.

export const tokenSecretSuffix = "-consul-token";

export const accessConfigMapSuffix = "-consul-access";
