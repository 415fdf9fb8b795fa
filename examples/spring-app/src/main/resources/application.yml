server:
  port: 8080
  address: ${POD_IP:127.0.0.1}
  shutdown: graceful
spring:
  application:
    name: orders
  lifecycle:
    timeout-per-shutdown-phase: 20s
  config:
    # Omit "optional:". With it, a service that starts while its agent is down runs with no configuration and never
    # loads it. Without it, the service exits and the kubelet restarts it.
    # To run without Consul, set CONSUL_IMPORT=optional:consul:
    import: "${CONSUL_IMPORT:consul:}"
  cloud:
    loadbalancer:
      cache:
        # The default of 35 s outlasts the 10 s for which a stopping instance still accepts calls.
        ttl: 2s
    consul:
      enabled: ${CONFIG_SERVICE_ENABLED:false}
      host: ${CONFIG_SERVICE_HOST:127.0.0.1}
      port: ${CONFIG_SERVICE_PORT:8500}
      token: ${SPRING_CLOUD_CONSUL_TOKEN:}
      discovery:
        enabled: ${CONFIG_SERVICE_ENABLED:false}
        # By default, lookups also return instances whose checks are failing.
        query-passing: true
        prefer-ip-address: true
        ip-address: ${POD_IP:127.0.0.1}
        instance-id: ${spring.application.name}-${POD_IP:local}
        # A killed instance drops out of discovery when its TTL expires, and out of the catalog after this time.
        health-check-critical-timeout: 10m
        # Use a TTL check instead of an HTTP check, so the instance stays discoverable while its agent restarts.
        heartbeat:
          enabled: true
          ttl: 30s
          interval-ratio: 0.1
          # Overall health includes the Consul indicator, which is down while the agent is unavailable.
          actuator-health-group: readiness
          reregister-service-on-failure: true
      config:
        enabled: ${CONFIG_SERVICE_ENABLED:false}
        format: yaml
        # The application and profile folders are watched sequentially, for up to this many seconds each. A change in
        # one is detected only after the watches on the others return.
        watch:
          wait-time: 1
          delay: 100
consul:
  # Calls a service in a peer cluster while it has no healthy local instance. Requires consul:peers.
  failover: false
management:
  endpoint:
    health:
      probes:
        enabled: true
