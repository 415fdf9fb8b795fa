package orders;

import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.consul.ConsulClient;
import org.springframework.cloud.consul.discovery.ConsulDiscoveryClient;
import org.springframework.cloud.consul.discovery.ConsulDiscoveryProperties;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.stereotype.Component;
import org.springframework.web.client.RestClientException;

/** Returns the last known instances of a service while the agent or the servers are unavailable. */
@Component
@ConditionalOnProperty("spring.cloud.consul.discovery.enabled")
class LastKnownDiscoveryClient extends ConsulDiscoveryClient {
  private static final Logger log = LoggerFactory.getLogger(LastKnownDiscoveryClient.class);
  private final Map<String, List<ServiceInstance>> lastKnown = new ConcurrentHashMap<>();
  private final Map<String, CompletableFuture<List<ServiceInstance>>> inFlight = new ConcurrentHashMap<>();
  private final Executor executor = new SimpleAsyncTaskExecutor("consul-lookup-");

  LastKnownDiscoveryClient(ConsulClient client, ConsulDiscoveryProperties properties) {
    super(client, properties);
  }

  /** Concurrent callers share one query, so a hung agent delays them only during the query's first second. */
  @Override
  public List<ServiceInstance> getInstances(String service) {
    return inFlight.computeIfAbsent(service, this::startQuery).join();
  }

  private CompletableFuture<List<ServiceInstance>> startQuery(String service) {
    var known = lastKnown.get(toKey(service));
    var result = CompletableFuture.supplyAsync(() -> query(service, known), executor);
    return known == null ? result : result.completeOnTimeout(known, 1, TimeUnit.SECONDS);
  }

  private List<ServiceInstance> query(String service, List<ServiceInstance> known) {
    try {
      var instances = List.copyOf(super.getInstances(service));
      // Names without instances are not stored, so that arbitrary names cannot fill the map.
      if (instances.isEmpty()) lastKnown.remove(toKey(service));
      else lastKnown.put(toKey(service), instances);
      return instances;
    } catch (RestClientException failure) {
      // This includes 403: a server that has just restarted may not know the token yet.
      if (known == null) throw failure;
      log.warn("Using the last known instances of {}: {}", service, failure.getMessage());
      return known;
    } finally {
      inFlight.remove(service);
    }
  }

  /** Service names are case-insensitive. */
  private static String toKey(String service) {
    return service.toLowerCase(Locale.ROOT);
  }
}
