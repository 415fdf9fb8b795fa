name: orders
description: An application that uses the Consul stack's outputs
runtime:
  name: nodejs
  options:
    packagemanager: npm
    # Transpile without type checking at run time. Use `npx tsc` to check types.
    typescript: false
    nodeargs: --require sucrase/register/ts
main: index.ts
config:
  consulStack:
    type: string
    description: The Consul stack whose outputs are used, organization/consul/environment
  namespace:
    type: string
    default: shop
    description: Namespace of the application; the Consul stack puts its tokens there (consul:apps), so it exists already
  image:
    type: string
    default: node:26.15.1-alpine
    description: Image that runs the application; here plain Node, since the application is a few files in a ConfigMap
  replicas:
    type: integer
    default: 3
