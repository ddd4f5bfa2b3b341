import io.dapr.client.DaprClient;
import io.dapr.client.DaprClientBuilder;
import io.dapr.client.SubscriptionListener;
import io.dapr.client.domain.CloudEvent;
import io.dapr.client.domain.HttpExtension;
import io.dapr.utils.TypeRef;
import io.dapr.workflows.Workflow;
import io.dapr.workflows.WorkflowActivity;
import io.dapr.workflows.WorkflowActivityContext;
import io.dapr.workflows.WorkflowStub;
import io.dapr.workflows.client.DaprWorkflowClient;
import io.dapr.workflows.runtime.WorkflowRuntimeBuilder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import reactor.core.publisher.Mono;

/** Uses Dapr's Java SDK with its default settings. See ecosystem/gateway/sdks.rs for the output. */
public class Main {
  static final DaprClient client = new DaprClientBuilder().build();
  static final BlockingQueue<String> events = new LinkedBlockingQueue<>();
  static final AtomicInteger runs = new AtomicInteger();

  static void main(String[] args) throws Exception {
    new WorkflowRuntimeBuilder().registerWorkflow(Doubling.class).registerActivity(Twice.class)
        .registerWorkflow(Counting.class).registerActivity(Count.class).build().start(false);
    new DaprClientBuilder().buildPreviewClient().subscribeToEvents("broker", "java", new Listener(), TypeRef.STRING);
    attempt("state", Main::state);
    attempt("publish", () -> client.publishEvent("broker", "other", "event").thenReturn(true).block());
    attempt("subscription", Main::subscription);
    attempt("invocation", Main::invocation);
    attempt("workflow", Main::workflow);
    attempt("fan_out", Main::fanOut);
    IO.println("waiting");
    while (!Files.exists(Path.of(args[0]))) {
      Thread.sleep(200);
    }
    Thread.sleep(10_000);
    attempt("subscription after a broken stream", Main::subscription);
    attempt("workflow after a broken stream", Main::workflow);
    IO.println("done");
    System.exit(0);
  }

  static boolean state() {
    client.saveState("statestore", "key", "value").block();
    return "value".equals(client.getState("statestore", "key", String.class).block().getValue());
  }

  static boolean subscription() throws InterruptedException {
    client.publishEvent("broker", "java", "event").block();
    return "event".equals(events.poll(45, TimeUnit.SECONDS));
  }

  static boolean invocation() {
    byte[] body = client.invokeMethod("back", "hello", null, HttpExtension.GET, byte[].class).block();
    return new String(body).startsWith("back-");
  }

  static boolean workflow() throws Exception {
    DaprWorkflowClient workflows = new DaprWorkflowClient();
    String instance = workflows.scheduleNewWorkflow(Doubling.class, 21);
    return workflows.waitForInstanceCompletion(instance, Duration.ofSeconds(45), true).readOutputAs(int.class) == 42;
  }

  static int waitThroughDeactivations(DaprWorkflowClient workflows, String instance) throws Exception {
    Instant deadline = Instant.now().plusSeconds(90);
    while (Instant.now().isBefore(deadline)) {
      try {
        Duration remaining = Duration.between(Instant.now(), deadline);
        return workflows.waitForInstanceCompletion(instance, remaining, true).readOutputAs(int.class);
      } catch (RuntimeException error) {
        if (!error.toString().contains("actor is closed")) throw error;
      }
    }
    throw new TimeoutException();
  }

  static boolean fanOut() throws Exception {
    DaprWorkflowClient workflows = new DaprWorkflowClient();
    int total = 0;
    for (String instance : Stream.generate(() -> workflows.scheduleNewWorkflow(Counting.class, 250)).limit(4).toList()) {
      total += waitThroughDeactivations(workflows, instance);
    }
    return total == 1000 && runs.get() == 1000;
  }

  static void attempt(String name, Callable<Boolean> feature) {
    try {
      IO.println(name + (feature.call() ? ": ok" : ": failed: wrong or missing result"));
    } catch (Exception error) {
      IO.println(name + ": failed: " + error);
    }
  }

  public static class Doubling implements Workflow {
    public WorkflowStub create() {
      return context -> context.complete(
          context.callActivity(Twice.class.getCanonicalName(), context.getInput(int.class), int.class).await());
    }
  }

  public static class Twice implements WorkflowActivity {
    public Object run(WorkflowActivityContext context) {
      return 2 * context.getInput(int.class);
    }
  }

  public static class Counting implements Workflow {
    public WorkflowStub create() {
      return context -> {
        var tasks = Stream.generate(() -> context.callActivity(Count.class.getCanonicalName(), 1, Integer.class));
        var numbers = context.allOf(tasks.limit(context.getInput(int.class)).toList()).await();
        context.complete(numbers.stream().mapToInt(Integer::intValue).sum());
      };
    }
  }

  public static class Count implements WorkflowActivity {
    public Object run(WorkflowActivityContext context) {
      runs.incrementAndGet();
      return context.getInput(int.class);
    }
  }

  static class Listener implements SubscriptionListener<String> {
    public Mono<Status> onEvent(CloudEvent<String> event) {
      events.add(event.getData());
      return Mono.just(Status.SUCCESS);
    }

    public void onError(RuntimeException error) {
      IO.println("the subscription reported " + error);
    }
  }
}
