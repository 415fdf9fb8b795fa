package orders;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.annotation.Bean;
import org.springframework.web.client.RestClient;

@SpringBootApplication
public class Application {
  public static void main(String[] args) {
    try {
      SpringApplication.run(Application.class, args);
    } catch (RuntimeException failure) {
      // Spring reports every failure to load configuration as "does not exist", without the cause.
      for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
        System.err.println("Startup failed: " + cause);
      }
      // The heartbeat thread would keep the JVM running.
      System.exit(1);
    }
  }

  /** Builds clients that resolve the host in a URL, such as http://payments/, as a Consul service. */
  @Bean
  @LoadBalanced
  RestClient.Builder serviceClients() {
    return RestClient.builder();
  }
}
