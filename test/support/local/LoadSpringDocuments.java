import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Objects;
import org.springframework.cloud.consul.ConsulClient;
import org.springframework.cloud.consul.config.ConsulConfigProperties;
import org.springframework.cloud.consul.config.ConsulConfigProperties.Format;
import org.springframework.cloud.consul.config.ConsulPropertySource;
import org.yaml.snakeyaml.error.YAMLException;

/** Each argument is FORMAT,TEXT,NAME,VALUE in base64. Prints whether Spring reads that property from the text. */
public class LoadSpringDocuments extends ConsulPropertySource {
  LoadSpringDocuments(ConsulClient client) {
    super("config/orders/", client, new ConsulConfigProperties());
  }

  public static void main(String[] args) {
    Class<ConsulClient> type = ConsulClient.class;
    Object unused = Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (a, b, c) -> null);
    LoadSpringDocuments source = new LoadSpringDocuments(type.cast(unused));

    for (String arg : args) System.out.println("result " + source.hasProperty(arg.split(",")));
  }

  boolean hasProperty(String[] fields) {
    Format format = Format.valueOf(decode(fields[0]));
    try {
      Object value = generateProperties(decode(fields[1]), format).get(decode(fields[2]));
      return Objects.toString(value).equals(decode(fields[3]));
    } catch (YAMLException error) {
      return false;
    }
  }

  static String decode(String base64) {
    return new String(Base64.getDecoder().decode(base64), StandardCharsets.UTF_8);
  }
}
