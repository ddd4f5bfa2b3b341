package shop;

import io.dapr.actors.ActorMethod;
import io.dapr.actors.ActorType;
import reactor.core.publisher.Mono;

/** The stock of one product. */
@ActorType(name = "Stock")
public interface Stock {
  /** Takes items from the stock. Returns false if too few are left. */
  @ActorMethod(returns = Boolean.class)
  Mono<Boolean> take(int quantity);
}
