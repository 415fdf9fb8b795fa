package demo;

import org.springframework.cloud.client.discovery.event.HeartbeatEvent;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Profile;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

// As in docs/reference/clients.md.
@Profile("discovery-refresh")
@Configuration
@EnableScheduling
class DiscoveryRefresh {
  private final ApplicationContext context;

  DiscoveryRefresh(ApplicationContext context) { this.context = context; }

  @Scheduled(fixedDelay = 5000)
  void refresh() { context.publishEvent(new HeartbeatEvent(this, System.nanoTime())); }
}
