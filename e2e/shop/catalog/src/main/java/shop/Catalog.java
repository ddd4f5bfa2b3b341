package shop;

import io.dapr.actors.client.ActorClient;
import io.dapr.actors.client.ActorProxyBuilder;
import io.dapr.actors.runtime.ActorRuntime;
import io.dapr.client.DaprClient;
import io.dapr.client.DaprClientBuilder;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** Serves the products, and hosts the actors that track their stock. */
@SpringBootApplication
public class Catalog {
  public static void main(String[] args) {
    ActorRuntime.getInstance().registerActor(StockActor.class);
    SpringApplication.run(Catalog.class, args);
  }

  @Bean
  DaprClient dapr() {
    return new DaprClientBuilder().build();
  }

  @Bean
  ActorProxyBuilder<Stock> stocks() {
    return new ActorProxyBuilder<>(Stock.class, new ActorClient());
  }
}
