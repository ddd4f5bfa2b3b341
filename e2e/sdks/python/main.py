"""Uses Dapr's Python SDK with its default settings. See ecosystem/gateway/sdks.rs for the output."""

import os
import queue
import sys
import time

from dapr.clients import DaprClient
from dapr.clients.grpc._response import TopicEventResponse
from dapr.ext.workflow import DaprWorkflowClient, WorkflowRuntime, when_all

client, runtime, events = DaprClient(), WorkflowRuntime(), queue.Queue()
runs = []
topic = f"python-{os.getpid()}"


@runtime.activity
def double(_context, number):
    return 2 * number


@runtime.workflow
def doubling(context, number):
    return (yield context.call_activity(double, input=number))


@runtime.activity
def count(_context, number):
    runs.append(number)
    return number


@runtime.workflow
def counting(context, width):
    return sum((yield when_all([context.call_activity(count, input=1) for _ in range(width)])))


def on_event(message):
    events.put(message.data())
    return TopicEventResponse("success")


def state():
    client.save_state("statestore", "key", "value")
    assert client.get_state("statestore", "key").text() == "value"


def publish():
    client.publish_event("broker", topic, "event", data_content_type="text/plain")


def subscription():
    publish()
    assert events.get(timeout=45) == "event"


def invocation():
    assert client.invoke_method("back", "hello").text().startswith("back-")


def workflow():
    workflows = DaprWorkflowClient()
    instance = workflows.schedule_new_workflow(doubling, input=21)
    assert workflows.wait_for_workflow_completion(instance, timeout_in_seconds=45).serialized_output == "42"


def wait_through_deactivations(workflows, instance):
    deadline = time.monotonic() + 90
    while (remaining := deadline - time.monotonic()) > 0:
        try:
            return workflows.wait_for_workflow_completion(instance, timeout_in_seconds=remaining)
        except Exception as error:
            if "actor is closed" not in str(error):
                raise
    raise TimeoutError


def fan_out():
    workflows = DaprWorkflowClient()
    for instance in [workflows.schedule_new_workflow(counting, input=250) for _ in range(4)]:
        assert wait_through_deactivations(workflows, instance).serialized_output == "250"
    assert len(runs) == 1000, len(runs)


def attempt(name, feature):
    try:
        feature()
        print(f"{name}: ok")
    except Exception as error:
        print(f"{name}: failed: {error!r}")


runtime.start()
client.subscribe_with_handler("broker", topic, on_event)
for feature in [state, subscription, invocation, workflow, fan_out, publish]:
    attempt(feature.__name__, feature)
events.get(timeout=45)
print("waiting")
while not os.path.exists(sys.argv[1]):
    time.sleep(0.2)
time.sleep(10)
for feature in [subscription, workflow]:
    attempt(f"{feature.__name__} after a broken stream", feature)
print("done")
os._exit(0)
