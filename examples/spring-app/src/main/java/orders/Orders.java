package orders;

import java.util.List;
import java.util.Map;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

/** The service's endpoints: returns the configured greeting, and discovers and calls other services. */
@RestController
@RefreshScope // recreated on the first request after a key changes
class Orders {
  private final String name;
  private final String greeting;
  private final DiscoveryClient consul;
  private final RestClient payments;

  Orders(
      @Value("${spring.application.name}") String name,
      @Value("${greeting:}") String greeting,
      DiscoveryClient consul,
      RestClient.Builder serviceClients) {
    this.name = name;
    this.greeting = greeting;
    this.consul = consul;
    this.payments = serviceClients.clone().baseUrl("http://payments").build();
  }

  @GetMapping("/")
  Map<String, String> greet() {
    return Map.of("name", name, "greeting", greeting);
  }

  @GetMapping("/payments")
  String callPayments() {
    return payments.get().uri("/").retrieve().body(String.class);
  }

  record Instance(String address, int port) {}

  @GetMapping("/find/{service}")
  List<Instance> find(@PathVariable String service) {
    return consul.getInstances(service).stream()
        .map(instance -> new Instance(instance.getHost(), instance.getPort()))
        .toList();
  }
}
