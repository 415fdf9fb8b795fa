name: consul
description: HashiCorp Consul, highly available, on Alibaba Cloud
runtime:
  name: nodejs
  options:
    packagemanager: npm
    # For faster previews, TypeScript is transpiled without type checking; `npm run check` checks the types.
    # Sucrase keeps line numbers, so stack traces need no source maps.
    typescript: false
    nodeargs: --require ./lib/typescript-loader.js
main: index.ts
# No `config` here: `pulumi new` would write each answer, and each default, over the settings in the stack's own file.
template:
  displayName: Consul on Alibaba Cloud
  description: HashiCorp Consul, highly available, on Alibaba Cloud
  quickstart: |
    Keep the name "consul": Pulumi puts it in front of the settings' keys. Put your own ids and addresses into the stack's file,
    Pulumi.<stack>.yaml (docs/first-deployment.md), then look at what would be made: npm run preview -- <stack>
