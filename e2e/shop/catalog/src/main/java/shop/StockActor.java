package shop;

import io.dapr.actors.ActorId;
import io.dapr.actors.runtime.AbstractActor;
import io.dapr.actors.runtime.ActorRuntimeContext;
import io.dapr.actors.runtime.Remindable;
import io.dapr.utils.TypeRef;
import java.time.Duration;
import reactor.core.publisher.Mono;

/** Keeps the number of available items. A reminder refills the stock. */
public class StockActor extends AbstractActor implements Stock, Remindable<Integer> {
  private static final String AVAILABLE = "available";
  private static final int CAPACITY = 100;
  private static final Duration RESTOCK_PERIOD = Duration.ofSeconds(2);

  public StockActor(ActorRuntimeContext<StockActor> context, ActorId id) {
    super(context, id);
  }

  @Override
  protected Mono<Void> onActivate() {
    return getActorStateManager().contains(AVAILABLE).flatMap(known -> known ? Mono.empty() : open());
  }

  private Mono<Void> open() {
    return registerReminder("restock", CAPACITY, RESTOCK_PERIOD, RESTOCK_PERIOD)
        .then(getActorStateManager().set(AVAILABLE, CAPACITY));
  }

  @Override
  public Mono<Boolean> take(int quantity) {
    var state = getActorStateManager();
    return state
        .get(AVAILABLE, Integer.class)
        .filter(available -> available >= quantity)
        .flatMap(available -> state.set(AVAILABLE, available - quantity).thenReturn(true))
        .defaultIfEmpty(false);
  }

  @Override
  public TypeRef<Integer> getStateType() {
    return TypeRef.INT;
  }

  @Override
  public Mono<Void> receiveReminder(String name, Integer capacity, Duration dueTime, Duration period) {
    return getActorStateManager().set(AVAILABLE, capacity);
  }
}
