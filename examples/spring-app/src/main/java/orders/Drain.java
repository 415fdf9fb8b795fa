package orders;

import java.time.Duration;
import java.time.Instant;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.cloud.client.discovery.ManagementServerPortUtils;
import org.springframework.cloud.consul.serviceregistry.ConsulAutoRegistration;
import org.springframework.cloud.consul.serviceregistry.ConsulAutoServiceRegistration;
import org.springframework.cloud.consul.serviceregistry.ConsulServiceRegistry;
import org.springframework.context.ApplicationContext;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.EventListener;
import org.springframework.stereotype.Component;
import org.springframework.web.client.RestClientException;

/** Deregisters on shutdown before the port closes. By default, Spring closes the port first. */
@Component
@ConditionalOnProperty("spring.cloud.consul.discovery.enabled")
class Drain {
  private static final Logger log = LoggerFactory.getLogger(Drain.class);
  private final ApplicationContext context;
  private final ConsulAutoServiceRegistration lifecycle;
  private final ConsulServiceRegistry registry;
  private final ConsulAutoRegistration instance;
  private final Duration delay;

  /**
   * @param delay time between deregistering and closing the port.
   *     The preStop sleep drains a pod. Without one, set DRAIN_SECONDS=6, because DNS is cached for 5 s.
   */
  Drain(
      ApplicationContext context,
      ConsulAutoServiceRegistration lifecycle,
      ConsulServiceRegistry registry,
      ConsulAutoRegistration instance,
      @Value("${DRAIN_SECONDS:0}s") Duration delay) {
    this.context = context;
    this.lifecycle = lifecycle;
    this.registry = registry;
    this.instance = instance;
    this.delay = delay;
  }

  /** The context closes before the web server, and blocks until this listener returns. */
  @EventListener
  void drain(ContextClosedEvent event) throws InterruptedException {
    if (event.getApplicationContext() != context || !lifecycle.isRunning()) return;

    // The agent may be restarting.
    var deadline = Instant.now().plusSeconds(10);
    while (!tryDeregister() && Instant.now().isBefore(deadline)) Thread.sleep(500);

    Thread.sleep(delay.toMillis());
  }

  private boolean tryDeregister() {
    try {
      if (lifecycle.isRunning()) {
        lifecycle.stop();
      } else {
        // stop() makes only one attempt, however often it is called.
        registry.deregister(instance);
        if (ManagementServerPortUtils.isDifferent(context)) registry.deregister(instance.managementRegistration());
      }
      return true;
    } catch (RestClientException failure) {
      log.warn("Failed to deregister: {}", failure.getMessage());
      return false;
    }
  }
}
