// Spring properties, as environment variables, with which an unchanged service is discovered correctly. The reason for
// each is in docs/reference/spring.md. Spring itself expands `${...}`, so a ConfigMap can carry them too.

export const springDiscoveryModes = ["heartbeat", "http-check", "none"] as const;

export type SpringDiscovery = (typeof springDiscoveryModes)[number];

export type Variables = Readonly<Record<string, string>>;

const discovery = "SPRING_CLOUD_CONSUL_DISCOVERY";

const common: Variables = {
  [`${discovery}_QUERYPASSING`]: "true",
  // Most versions never register again, so this has to outlast any outage.
  [`${discovery}_HEALTHCHECKCRITICALTIMEOUT`]: "72h",
  SPRING_CLOUD_LOADBALANCER_CACHE_TTL: "2s",
  RIBBON_SERVERLISTREFRESHINTERVAL: "2000",
  // On WebFlux, version 5 gives up on a request after 10 s, and then skips the remaining folders.
  SPRING_CLOUD_CONSUL_CONFIG_WATCH_WAITTIME: "5",
  MANAGEMENT_HEALTH_CONSUL_ENABLED: "false",
  SPRING_CLOUD_DISCOVERY_CLIENT_HEALTHINDICATOR_ENABLED: "false",
  // Since 3.1, Spring Boot exits if a health group names an indicator that is off.
  MANAGEMENT_ENDPOINT_HEALTH_VALIDATEGROUPMEMBERSHIP: "false",
};

const checks = {
  heartbeat: {
    // Not for http-check, which an application that has turned its check off may be unable to pass.
    [`${discovery}_REGISTERHEALTHCHECK`]: "true",
    [`${discovery}_HEARTBEAT_ENABLED`]: "true",
    [`${discovery}_HEARTBEAT_TTL`]: "20s",
    [`${discovery}_HEARTBEAT_INTERVALRATIO`]: "0.1",
    [`${discovery}_HEARTBEAT_REREGISTERSERVICEONFAILURE`]: "true",
  },
  "http-check": {
    [`${discovery}_HEARTBEAT_ENABLED`]: "false",
    [`${discovery}_HEALTHCHECKINTERVAL`]: "2s",
  },
} as const;

/** Spring's default is localhost, where a pod has no agent. */
const agentAddress: Variables = {
  SPRING_CLOUD_CONSUL_HOST: "${CONFIG_SERVICE_HOST}",
  SPRING_CLOUD_CONSUL_PORT: "${CONFIG_SERVICE_PORT}",
};

const podIdentity: Variables = {
  [`${discovery}_PREFERIPADDRESS`]: "true",
  [`${discovery}_INSTANCEID`]:
    "${spring.application.name:application}-${POD_IP:${spring.cloud.client.ip-address}}-${server.port:8080}",
};

/**
 * With spring.config.import, versions before 3.1.3, and 4.0.0 and 4.0.1, read the token only from this property. The
 * value is what the other versions do. It is empty without a token, and would then hide the application's own.
 */
export const configImportToken: Variables = {
  SPRING_CLOUD_CONSUL_CONFIG_ACLTOKEN: "${consul.token:${spring.cloud.consul.token:${CONSUL_HTTP_TOKEN:}}}",
};

/**
 * With a separate management port, the first key does not exist, so that port's own prefix applies. If a part ends in a
 * slash, the startup probe repairs the check.
 */
const healthPath =
  "${server.servlet.context-path${management.server.port:}:" +
  "${management.server.base-path:${management.server.servlet.context-path:}}}" +
  "${management.endpoints.web.base-path:/actuator}" +
  "/${management.endpoints.web.path-mapping.health:health}";

/** The variables for an application that keeps its address and has an agent of its own, as on a VM. */
export function buildSpringVariables(mode: SpringDiscovery): Variables {
  return mode === "none" ? {} : { ...common, ...checks[mode] };
}

/** @param appName undefined if several applications share the variables */
export function buildSpringPodVariables(mode: SpringDiscovery, appName?: string): Variables {
  if (mode === "none") return {};

  const hasOwnPath = mode === "http-check" && appName !== undefined;
  return {
    ...agentAddress,
    ...podIdentity,
    ...buildSpringVariables(mode),
    ...(hasOwnPath ? buildOwnHealthPath(appName) : {}),
  };
}

/** Checks a health group that only this application has. Another service that gets a dead pod's address returns 404. */
function buildOwnHealthPath(appName: string): Variables {
  const group = `consul${appName.replaceAll("-", "")}`;
  return {
    [`MANAGEMENT_ENDPOINT_HEALTH_GROUP_${group.toUpperCase()}_INCLUDE`]: "*",
    [`${discovery}_HEALTHCHECKPATH`]: `${healthPath}/${group}`,
  };
}
