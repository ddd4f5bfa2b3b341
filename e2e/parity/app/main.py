"""The app of the parity suite. It uses Dapr's Python SDK with FastAPI.

The suite submits work over HTTP. The app appends a line to a shared journal for each piece of work
that Dapr accepted (`expected KEY`) or refused (`refused KEY`), and for each execution (`ran KEY`).
A workflow also records `run KEY TOKEN`, where the token differs between two runs of that workflow.
In a steady load, the line `delayed MILLISECONDS` reports how long a request took or how late a job was.
"""

import asyncio
import json
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import asynccontextmanager
from datetime import timedelta

from dapr.actor import Actor, ActorId, ActorInterface, ActorProxy, Remindable, actormethod
from dapr.clients import DaprClient, Job
from dapr.ext.fastapi import DaprActor
from dapr.ext.workflow import DaprWorkflowClient, WorkflowRuntime, when_all
from fastapi import FastAPI, Request
from google.protobuf.any_pb2 import Any
from pydantic import BaseModel

# Each blocked activity occupies a thread.
THREADS = 1000
# A request that has no response after this many seconds counts as refused.
SUBMIT_TIMEOUT = 90
# The due times of the jobs of a steady load, on the monotonic clock.
due_times = {}
JOURNAL = os.open(os.environ["JOURNAL"], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
# A blocking activity waits until this file exists.
RELEASE_FILE = os.environ["RELEASE_FILE"]

runtime = WorkflowRuntime(
    maximum_concurrent_activity_work_items=THREADS, maximum_thread_pool_workers=THREADS + 50
)


class Batch(BaseModel):
    """A request to submit `count` jobs, reminders or workflows concurrently."""

    name: str
    count: int
    size: int = 0
    due_seconds: float = 0
    spread_seconds: float = 0
    # The requests are spread evenly over this time.
    submit_seconds: float = 0
    # The remaining fields apply to workflows.
    steps: int = 1
    width: int = 1
    children: int = 0
    # The time that the app takes for each run of the workflow function.
    step_seconds: float = 0
    blocks: bool = False
    # If true, the key of a workflow is also its instance ID.
    named: bool = False

    def due(self, index: int) -> timedelta:
        return timedelta(seconds=self.due_seconds + self.spread_seconds * index / self.count)


def record(event: str, key: str):
    os.write(JOURNAL, f"{event} {key}\n".encode())


def record_delay(since: float):
    record("delayed", str(max(0, round(1000 * (time.monotonic() - since)))))


def payload(key: str, size: int) -> str:
    return key + " " + os.urandom(size // 2).hex()


def receive(key: str, data: str):
    """Records an execution, unless it came with the data of other work."""
    record("ran" if data.startswith(key + " ") else "corrupt", key)


def submit_all(batch: Batch, submit):
    """Calls `submit` concurrently with each key and index of a batch."""
    begun = time.monotonic()

    def attempt(index):
        key = f"{batch.name}-{index}"
        # Without the random part, each periodic fault would hit the same phase of a request.
        start = begun + batch.submit_seconds * (index + random.random()) / batch.count
        time.sleep(max(0, start - time.monotonic()))
        try:
            started = time.monotonic()
            submit(key, index)
            if batch.submit_seconds:
                record_delay(started)
            record("expected", key)
        except Exception as error:
            print(f"{key} was refused: {error!r}")
            record("refused", key)

    pool = ThreadPoolExecutor(min(batch.count, 200))
    attempts = [pool.submit(attempt, index) for index in range(batch.count)]
    for _ in wait(attempts, timeout=batch.submit_seconds + SUBMIT_TIMEOUT).not_done:
        record("refused", batch.name)
    pool.shutdown(wait=False, cancel_futures=True)


@runtime.activity
def work(_context, task):
    receive(task["key"], task["data"])
    while task["blocks"] and not os.path.exists(RELEASE_FILE):
        time.sleep(1)
    return os.urandom(4).hex()


@runtime.activity
def finish(_context, end):
    record("run", f"{end['key']} {end['token']}")
    record("ran", end["key"])


@runtime.workflow
def pipeline(context, request):
    """Runs children, then `steps` times `width` parallel activities, and then reports its end."""
    key, batch = request["key"], Batch(**request["batch"])
    time.sleep(batch.step_seconds)
    if batch.children:
        child = {**request["batch"], "children": 0}
        requests = [{"key": f"{key}/{n}", "batch": child} for n in range(batch.children)]
        yield when_all([context.call_child_workflow(pipeline, input=each) for each in requests])
    for step in range(batch.steps):
        keys = [f"{key}/{step}.{branch}" for branch in range(batch.width)]
        tasks = [{"key": k, "data": k + " " + "x" * batch.size, "blocks": batch.blocks} for k in keys]
        results = yield when_all([context.call_activity(work, input=task) for task in tasks])
        if batch.due_seconds:
            yield context.create_timer(batch.due(0))
    # The history has one result for each activity, even if the activity was repeated.
    yield context.call_activity(finish, input={"key": key, "token": min(results)})


class AlarmInterface(ActorInterface):
    @actormethod(name="Set")
    async def set(self, seconds: float) -> None: ...


class Alarm(Actor, AlarmInterface, Remindable):
    """An actor with a one-shot reminder that has the default failure policy."""

    async def set(self, seconds: float) -> None:
        data = payload(self.id.id, 0).encode()
        await self.register_reminder("ring", data, timedelta(seconds=seconds))

    async def receive_reminder(self, name, state, due_time, period, ttl=None) -> None:
        receive(self.id.id, state.decode())


@asynccontextmanager
async def lifespan(_app):
    await actors.register_actor(Alarm)
    yield


app = FastAPI(lifespan=lifespan)
actors = DaprActor(app)


@app.post("/worker")
def start_worker():
    runtime.start()


@app.post("/workflows")
def start_workflows(batch: Batch):
    client = DaprWorkflowClient()

    def start(key, _index):
        request = {"key": key, "batch": dict(batch)}
        client.schedule_new_workflow(pipeline, input=request, instance_id=key if batch.named else None)

    submit_all(batch, start)


@app.post("/jobs")
def schedule_jobs(batch: Batch):
    def schedule(key, index):
        data = Any(value=json.dumps(payload(key, batch.size)).encode())
        if batch.submit_seconds:
            due_times[key] = time.monotonic() + batch.due(index).total_seconds()
        client.schedule_job(Job(key, due_time=f"{batch.due(index).total_seconds()}s", data=data))

    with DaprClient() as client:
        submit_all(batch, schedule)


@app.post("/reminders")
def register_reminders(batch: Batch):
    def register(key, index):
        proxy = ActorProxy.create("Alarm", ActorId(key), AlarmInterface)
        asyncio.run(proxy.Set(batch.due(index).total_seconds()))

    submit_all(batch, register)


@app.post("/job/{name}")
async def run_job(name: str, request: Request):
    receive(name, await request.json())
    if name in due_times:
        record_delay(due_times.pop(name))
