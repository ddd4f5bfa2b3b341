package shop;

import io.dapr.actors.ActorId;
import io.dapr.actors.client.ActorProxyBuilder;
import io.dapr.client.DaprClient;
import org.springframework.http.HttpStatus;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ResponseStatusException;

/** The REST API of the catalog. */
@RestController
@RequestMapping("/products/{id}")
class Products {
  private static final String STORE = "products";

  public record Product(int cents, int itemsPerPack) {}

  public record Offer(String id, int centsPerItem) {}

  public record Reservation(int quantity) {}

  private final DaprClient dapr;
  private final ActorProxyBuilder<Stock> stocks;

  Products(DaprClient dapr, ActorProxyBuilder<Stock> stocks) {
    this.dapr = dapr;
    this.stocks = stocks;
  }

  @PutMapping
  @ResponseStatus(HttpStatus.NO_CONTENT)
  void save(@PathVariable String id, @RequestBody Product product) {
    dapr.saveState(STORE, id, product).block();
  }

  /** Has a deliberate bug: a product with an empty pack causes status 500. */
  @GetMapping
  Offer offer(@PathVariable String id) {
    Product product = dapr.getState(STORE, id, Product.class).block().getValue();
    if (product == null) {
      throw new ResponseStatusException(HttpStatus.NOT_FOUND);
    }
    return new Offer(id, product.cents() / product.itemsPerPack());
  }

  @PostMapping("/reservations")
  @ResponseStatus(HttpStatus.NO_CONTENT)
  void reserve(@PathVariable String id, @RequestBody Reservation reservation) {
    if (!stocks.build(new ActorId(id)).take(reservation.quantity()).block()) {
      throw new ResponseStatusException(HttpStatus.CONFLICT);
    }
  }
}
