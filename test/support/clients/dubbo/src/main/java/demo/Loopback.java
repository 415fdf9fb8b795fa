package demo;

import java.util.List;
import java.util.stream.Collectors;
import org.apache.dubbo.common.URL;
import org.apache.dubbo.common.extension.Activate;
import org.apache.dubbo.registry.AddressListener;
import org.apache.dubbo.rpc.cluster.Configurator;
import org.apache.dubbo.rpc.cluster.ConfiguratorFactory;
import org.apache.dubbo.rpc.cluster.Directory;

/**
 * Dubbo binds and connects to a loopback address only by a name, but a real pod registers its IP address. So the
 * provider registers the address, and the consumer turns it into the name again.
 */
@Activate
public class Loopback implements ConfiguratorFactory, AddressListener {
  @Override
  public Configurator getConfigurator(URL url) {
    return new Configurator() {
      @Override
      public URL getUrl() {
        return url;
      }

      @Override
      public URL configure(URL provider) {
        return provider.setHost(System.getenv("POD_IP"));
      }
    };
  }

  @Override
  public List<URL> notify(List<URL> providers, URL consumer, Directory directory) {
    return providers.stream()
        .map(url -> url.setHost("pod-" + url.getHost().replace('.', '-') + ".test"))
        .collect(Collectors.toList());
  }
}
