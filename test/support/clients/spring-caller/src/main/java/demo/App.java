package demo;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.cloud.openfeign.EnableFeignClients;
import org.springframework.cloud.openfeign.FeignClient;
import org.springframework.context.annotation.Bean;
import org.springframework.http.HttpMethod;
import org.springframework.web.bind.annotation.*;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.WebClient;

/** An ordinary caller of `stock`. Each request to /call makes one call, and fails if that does. */
@SpringBootApplication
@EnableFeignClients(clients = App.Stock.class)
public class App {
  @FeignClient("stock")
  public interface Stock {
    @GetMapping("/{id}") String get(@PathVariable("id") String id);
    @PostMapping("/{id}") String post(@PathVariable("id") String id, @RequestBody String body);
  }

  @Bean @LoadBalanced RestTemplate restTemplate() { return new RestTemplate(); }
  @Bean @LoadBalanced WebClient.Builder webClient() { return WebClient.builder(); }

  @RestController
  record Calls(RestTemplate rest, Stock feign, WebClient.Builder web) {
    @GetMapping("/call")
    String call(@RequestParam("client") String client, @RequestParam("method") String method, @RequestParam("id") String id) {
      var url = "http://stock/" + id;
      var isGet = method.equals("GET");
      return switch (client) {
        case "RestTemplate" -> isGet ? rest.getForObject(url, String.class) : rest.postForObject(url, "order", String.class);
        case "Feign" -> isGet ? feign.get(id) : feign.post(id, "order");
        default -> web.build().method(HttpMethod.valueOf(method)).uri(url).retrieve().bodyToMono(String.class).block();
      };
    }
  }

  public static void main(String[] args) {
    SpringApplication.run(App.class, args);
  }
}
