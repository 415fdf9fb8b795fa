// Where the clients of docs/reference/clients.md look for Consul, going by their environment. Pure.

import type { Environment, Variable } from "./environment";

/** Each part has the variable that sets it. A part that is missing may be in the application's own files. */
export interface ClientAddress {
  readonly host: Variable | undefined;
  readonly port: Variable | undefined;
}

const hostAndPort = String.raw`([^:/?,;\s]+)(?::(\d+))?(?:$|[/?,;])`;
const httpUrl = new RegExp(`^(?:https?://)?(?:[^/]*@)?${hostAndPort}`);

const urlVariables = {
  CONSUL_HTTP_ADDR: httpUrl,
  CONSUL_CLIENT_DEFAULT_ZONE: httpUrl,
  PATRONI_CONSUL_URL: httpUrl,
  DUBBO_REGISTRY_ADDRESS: new RegExp(`^consul://(?:[^/]*@)?${hostAndPort}`),
  SPRING_CONFIG_IMPORT: new RegExp(`(?:^|[,;]|optional:)consul:${hostAndPort}`),
};

const javaOptionVariables = ["JAVA_OPTS", "JDK_JAVA_OPTIONS", "JAVA_TOOL_OPTIONS"];

export function listClientAddresses(environment: Environment): ClientAddress[] {
  const urls = Object.entries(urlVariables).flatMap(([name, pattern]) => {
    const variable = resolvePlaceholder(environment.get(name), environment);
    const [, host, port] = pattern.exec(variable?.value ?? "") ?? [];
    return variable ? { host: { ...variable, value: host }, port: { ...variable, value: port } } : [];
  });

  return [
    { host: findSpringProperty("HOST", environment), port: findSpringProperty("PORT", environment) },
    {
      host: resolvePlaceholder(environment.get("CONSUL_CLIENT_HOST"), environment),
      port: resolvePlaceholder(environment.get("CONSUL_CLIENT_PORT"), environment),
    },
    ...urls,
  ];
}

/** A system property outranks a variable, and that outranks the file that refers to CONFIG_SERVICE_HOST. */
function findSpringProperty(suffix: "HOST" | "PORT", environment: Environment): Variable | undefined {
  const property = `spring.cloud.consul.${suffix.toLowerCase()}`;
  const flag = `-D${property}=`;

  const options = javaOptionVariables.flatMap((name) => {
    const variable = environment.get(name);
    const option = variable?.value
      ?.split(/\s+/)
      .filter((word) => word.startsWith(flag))
      .at(-1);
    const value = option?.slice(flag.length).replace(/["']/g, "");
    return variable && option ? { ...variable, name: `-D${property} in ${name}`, value } : [];
  });
  const names = [`SPRING_CLOUD_CONSUL_${suffix}`, property, `CONFIG_SERVICE_${suffix}`];

  const [first] = [...options, ...names.flatMap((name) => environment.get(name) ?? [])];
  return resolvePlaceholder(first, environment);
}

/** Follows a value that is just `${NAME}`. Any other placeholder is for the application or its shell to resolve. */
function resolvePlaceholder(variable: Variable | undefined, environment: Environment): Variable | undefined {
  const name = /^\$\{(\w+)(?::[^}]*)?\}$/.exec(variable?.value ?? "")?.[1];
  const target = name === undefined ? variable : environment.get(name);
  return /\$[{\w]/.test(target?.value ?? "") ? undefined : target;
}
