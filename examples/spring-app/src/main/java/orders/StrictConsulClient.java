package orders;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import org.springframework.boot.EnvironmentPostProcessor;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.bootstrap.ConfigurableBootstrapContext;
import org.springframework.cloud.consul.ConsulAutoConfiguration;
import org.springframework.cloud.consul.ConsulClient;
import org.springframework.cloud.consul.ConsulProperties;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.http.HttpRequest;
import org.springframework.http.HttpStatus;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.HttpServerErrorException;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.support.RestClientAdapter;
import org.springframework.web.util.DefaultUriBuilderFactory;

/**
 * Replaces the HTTP client of Spring Cloud Consul 5, which ignores error responses, with one that throws. Without it,
 * {@code fail-fast} and {@code reregister-service-on-failure} have no effect. It is listed in META-INF/spring.factories
 * because configuration is loaded, and reloaded, outside the application context.
 */
@Order(Ordered.HIGHEST_PRECEDENCE)
public class StrictConsulClient implements EnvironmentPostProcessor {
  private static final String ACL_FIX =
      "Check that the token is current, and that its consul:apps entry has `preset: spring` and lists"
          + " spring.application.name in `services`.";

  private final ConfigurableBootstrapContext bootstrap;

  public StrictConsulClient(ConfigurableBootstrapContext bootstrap) {
    this.bootstrap = bootstrap;
  }

  @Override
  public void postProcessEnvironment(ConfigurableEnvironment environment, SpringApplication application) {
    // This also runs on every refresh, when the client already exists.
    bootstrap.registerIfAbsent(ConsulClient.class, context -> create(context.get(ConsulProperties.class)));
  }

  private static ConsulClient create(ConsulProperties properties) {
    var uris = new DefaultUriBuilderFactory(ConsulAutoConfiguration.createConsulClientBaseUrl(properties));
    uris.setEncodingMode(DefaultUriBuilderFactory.EncodingMode.NONE);

    // Longer than the 7 s for which Consul holds a request while there is no leader.
    var requests = new JdkClientHttpRequestFactory();
    requests.setReadTimeout(Duration.ofSeconds(10));

    var client =
        RestClient.builder()
            .uriBuilderFactory(uris)
            .requestFactory(requests)
            .defaultStatusHandler(HttpStatusCode::isError, StrictConsulClient::handleError)
            .build();
    return ConsulAutoConfiguration.createNewConsulClient(RestClientAdapter.create(client));
  }

  private static void handleError(HttpRequest request, ClientHttpResponse response) throws IOException {
    var status = response.getStatusCode();
    var path = request.getURI().getPath();

    if (status == HttpStatus.NOT_FOUND && path.startsWith("/v1/agent/service/deregister/")) return;

    // Consul returns 404 both for an empty folder, which is normal, and for one whose keys the token cannot read.
    if (status == HttpStatus.NOT_FOUND && path.startsWith("/v1/kv/")) {
      if (!response.getHeaders().containsHeader("X-Consul-Results-Filtered-By-ACLs")) return;
      throw new HttpClientErrorException(HttpStatus.FORBIDDEN, path + ": Permission denied. " + ACL_FIX);
    }

    var message = path + ": " + new String(response.getBody().readAllBytes(), StandardCharsets.UTF_8).strip();
    if (status.is5xxServerError()) throw new HttpServerErrorException(status, message);
    throw new HttpClientErrorException(status, status == HttpStatus.FORBIDDEN ? message + ". " + ACL_FIX : message);
  }
}
