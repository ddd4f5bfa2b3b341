// Passes each event on to the output "ledger". Stands in for OpenFunction's framework for Java.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.Empty;
import io.dapr.client.DaprClient;
import io.dapr.client.DaprClientBuilder;
import io.dapr.v1.AppCallbackGrpc.AppCallbackImplBase;
import io.dapr.v1.DaprAppCallbackProtos.*;
import io.grpc.Server;
import io.grpc.ServerBuilder;
import io.grpc.stub.StreamObserver;

final class Triggers extends AppCallbackImplBase {
  private final DaprClient dapr = new DaprClientBuilder().build();
  private final ListInputBindingsResponse.Builder bindings = ListInputBindingsResponse.newBuilder();
  private final ListTopicSubscriptionsResponse.Builder topics =
      ListTopicSubscriptionsResponse.newBuilder();
  private final String ledger;

  Triggers(JsonNode context) {
    ledger = context.at("/outputs/ledger/componentName").asText();
    for (JsonNode input : context.get("inputs")) {
      String component = input.get("componentName").asText();
      if (input.get("componentType").asText().startsWith("pubsub.")) {
        topics.addSubscriptionsBuilder().setPubsubName(component).setTopic(input.get("uri").asText());
      } else {
        bindings.addBindings(component);
      }
    }
  }

  @Override
  public void listInputBindings(Empty request, StreamObserver<ListInputBindingsResponse> caller) {
    respond(caller, bindings.build());
  }

  @Override
  public void listTopicSubscriptions(
      Empty request, StreamObserver<ListTopicSubscriptionsResponse> caller) {
    respond(caller, topics.build());
  }

  @Override
  public void onBindingEvent(BindingEventRequest event, StreamObserver<BindingEventResponse> caller) {
    record(System.getenv("REVISION"));
    respond(caller, BindingEventResponse.getDefaultInstance());
  }

  @Override
  public void onTopicEvent(TopicEventRequest event, StreamObserver<TopicEventResponse> caller) {
    record(Long.parseLong(event.getData().toStringUtf8()));
    respond(caller, TopicEventResponse.getDefaultInstance());
  }

  private void record(Object data) {
    dapr.invokeBinding(ledger, "create", Map.of("data", data)).block();
  }

  private static <T> void respond(StreamObserver<T> caller, T response) {
    caller.onNext(response);
    caller.onCompleted();
  }
}

void main() throws Exception {
  JsonNode context = new ObjectMapper().readTree(System.getenv("FUNC_CONTEXT"));
  int port = context.get("port").asInt();
  Server server = ServerBuilder.forPort(port).addService(new Triggers(context)).build();
  server.start().awaitTermination();
}
