package shop;

import io.dapr.actors.client.ActorClient;
import io.dapr.actors.client.ActorProxyBuilder;
import io.dapr.actors.runtime.ActorRuntime;
import io.dapr.client.DaprClient;
import io.dapr.client.DaprClientBuilder;
import jakarta.servlet.Filter;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** Serves the products, and hosts the actors that track their stock. */
@SpringBootApplication
public class Catalog {
  static void main(String[] args) {
    ActorRuntime.getInstance().registerActor(StockActor.class);
    SpringApplication.run(Catalog.class, args);
  }

  /** Sends each response in chunks, so that the tests also cover bodies of unknown length. */
  @Bean
  Filter chunking() {
    return (request, response, chain) -> {
      chain.doFilter(request, response);
      response.flushBuffer();
    };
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
