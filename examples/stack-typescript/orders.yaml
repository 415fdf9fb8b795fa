# The application's configuration. As with Spring Cloud, it is read as YAML from the Consul key config/orders/data.
greeting: hello from the configuration
page-size: 20
