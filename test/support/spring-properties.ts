// What consul:springDiscovery does about each property that an application may have set. test/local/spring-settings.test.ts
// compares this with the metadata in the jars of every supported version.

/** The properties to classify: Spring Cloud Consul's, and those of Spring that move or turn off what it registers. */
export const relevantProperty = new RegExp(
  [
    String.raw`^spring\.cloud\.(consul|service-registry)\.`,
    String.raw`^spring\.cloud\.discovery\.(client\.health-indicator\.)?enabled$`,
    String.raw`^spring\.config\.import$`,
    String.raw`^(management\.)?server\.(port|address|base-path|ssl\.enabled|servlet\.context-path)$`,
    String.raw`^spring\.(mvc\.servlet\.path|webflux\.base-path)$`,
    String.raw`^management\.endpoints\.(access|enabled-by-default|web\.(base-path|path-mapping|exposure))`,
    String.raw`^management\.endpoint\.health\.`,
  ].join("|"),
);

const consul = (...names: string[]) => names.map((name) => `spring.cloud.consul.${name}`);
const discovery = (...names: string[]) => consul(...names.map((name) => `discovery.${name}`));
const health = (...names: string[]) => names.map((name) => `management.endpoint.health.${name}`);

/** The environment sets these in at least one mode. */
export const setProperties: readonly string[] = [
  ...consul("host", "port", "config.acl-token"),
  ...discovery("instance-id", "prefer-ip-address", "query-passing", "register-health-check"),
  ...discovery("health-check-critical-timeout", "health-check-interval", "health-check-path"),
  ...discovery("heartbeat.enabled", "heartbeat.ttl", "heartbeat.interval-ratio"),
  ...discovery("heartbeat.reregister-service-on-failure"),
  ...health("validate-group-membership"),
  "spring.cloud.discovery.client.health-indicator.enabled",
];

/** A value in the environment follows these through a placeholder. */
export const followedProperties: readonly string[] = [
  "server.port",
  "server.servlet.context-path",
  "management.server.port",
  "management.server.base-path",
  "management.server.servlet.context-path",
  "management.endpoints.web.base-path",
  "management.endpoints.web.path-mapping",
];

const namedBy = (text: string, properties: readonly string[]) => properties.map((name) => [name, text] as const);

/** If one of these breaks discovery, the startup probe fails, and its message has this text. */
export const detectedProperties: ReadonlyMap<string, string> = new Map([
  ...[
    "spring.config.import",
    "server.address",
    "management.server.address",
    "spring.mvc.servlet.path",
    "spring.webflux.base-path",
    ...consul("scheme", "path"),
    ...discovery("acl-token", "service-name", "register", "ip-address", "prefer-agent-address", "port"),
    ...discovery("management-port", "scheme", "health-check-url", "heartbeat.actuator-health-group"),
  ].map((name) => [name, name] as const),
  ...namedBy("spring.cloud.consul.discovery.scheme", ["server.ssl.enabled", "management.server.ssl.enabled"]),
  ...namedBy("any property that has enabled: false", [
    ...consul("enabled", "service-registry.enabled", "service-registry.auto-registration.enabled"),
    ...discovery("enabled", "lifecycle.enabled"),
    "spring.cloud.discovery.enabled",
    "spring.cloud.service-registry.enabled",
    "spring.cloud.service-registry.auto-registration.enabled",
  ]),
  ...namedBy("management.endpoints does not expose health", [
    ...health("enabled", "access"),
    "management.endpoints.enabled-by-default",
    "management.endpoints.access.default",
    "management.endpoints.access.max-permitted",
    "management.endpoints.web.exposure.include",
    "management.endpoints.web.exposure.exclude",
  ]),
]);

/** By the reason why they are harmless. */
export const harmlessProperties: Readonly<Record<string, readonly string[]>> = {
  "prefer-ip-address and instance-id take precedence": discovery("hostname", "include-hostname-in-instance-id"),
  "they only describe the instance": [
    ...discovery("tags", "metadata", "tags-as-metadata", "enable-tag-override"),
    ...discovery("instance-zone", "instance-group", "default-zone-metadata-name"),
    ...discovery("management-tags", "management-metadata", "management-enable-tag-override", "management-suffix"),
    "spring.cloud.service-registry.auto-registration.register-management",
  ],
  "they choose what the application looks up, and how often": [
    ...discovery("consistency-mode", "datacenters", "default-query-tag", "server-list-query-tags", "order"),
    ...discovery("catalog-services-watch-delay", "catalog-services-watch-timeout"),
    ...consul("ribbon.enabled"),
  ],
  "they choose the configuration that it reads": [
    ...consul("config.enabled", "config.name", "config.prefix", "config.prefixes", "config.default-context"),
    ...consul("config.format", "config.data-key", "config.profile-separator"),
    ...consul("config.watch.enabled", "config.watch.delay", "config.watch.wait-time"),
  ],
  "they apply only after an error, and the startup probe still requires a registration": [
    ...consul("config.fail-fast", "discovery.fail-fast", "retry.enabled", "retry.max-attempts"),
    ...consul("retry.initial-interval", "retry.max-interval", "retry.multiplier"),
    "spring.cloud.service-registry.auto-registration.fail-fast",
  ],
  "the preStop hook has taken the instance out of discovery": discovery("deregister"),
  "they are not used over HTTP": [
    ...consul("tls.certificate-path", "tls.certificate-password"),
    ...consul("tls.key-store-path", "tls.key-store-password", "tls.key-store-instance-type"),
  ],
  "version 2.2 needs http-check, which sends no heartbeat": discovery("heartbeat.ttl-value", "heartbeat.ttl-unit"),
  "they define the application's health, as they do with Spring's default check": [
    ...discovery("health-check-headers", "health-check-timeout", "health-check-tls-skip-verify"),
    ...discovery("heartbeat.use-actuator-health"),
    ...health("group", "status.order", "status.http-mapping", "cache.time-to-live"),
  ],
  "the check reads only the status": [
    ...health("roles", "show-components", "show-details", "logging.slow-indicator-threshold"),
    ...health("probes.enabled", "probes.add-additional-paths"),
  ],
};

export const classifiedProperties: readonly string[] = [
  ...setProperties,
  ...followedProperties,
  ...detectedProperties.keys(),
  ...Object.values(harmlessProperties).flat(),
];
