"""Hosts the shopping carts, and starts a workflow for each order."""

from contextlib import asynccontextmanager

import grpc
from dapr.ext.fastapi import DaprActor, DaprApp
from dapr.ext.workflow import DaprWorkflowClient
from fastapi import FastAPI

from cart import Cart
from fulfillment import fulfill_order, runtime


@asynccontextmanager
async def lifespan(_app):
    await actors.register_actor(Cart)
    runtime.start()
    yield
    runtime.shutdown()


app = FastAPI(lifespan=lifespan)
actors = DaprActor(app)
subscriptions = DaprApp(app)
workflows = DaprWorkflowClient()


@subscriptions.subscribe(pubsub="events", topic="orders")
def start_fulfillment(event: dict):
    order = event["data"]
    try:
        workflows.schedule_new_workflow(fulfill_order, input=order, instance_id=order["id"])
    except grpc.RpcError as error:
        # The broker can deliver an order more than once.
        if "already exists" not in error.details():
            raise
    return {"status": "SUCCESS"}
