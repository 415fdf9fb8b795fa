// Intentionally empty. Earlier releases preloaded this file through `nodeargs` in Pulumi.yaml, and Node exits if a
// preloaded file is missing. If your Pulumi.yaml still has `--require ./local/pulumi.js`, you can remove that option.
