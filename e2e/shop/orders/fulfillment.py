"""The workflow that reserves the items of an order, charges the card and sends a receipt."""

import json
from datetime import timedelta

import httpx
from dapr.clients import DaprClient
from dapr.conf import settings
from dapr.ext.workflow import RetryPolicy, WorkflowRuntime

RETRY = RetryPolicy(first_retry_interval=timedelta(seconds=2), max_number_of_attempts=30)

runtime = WorkflowRuntime()
catalog = httpx.Client(
    base_url=f"http://127.0.0.1:{settings.DAPR_HTTP_PORT}",
    headers={"dapr-app-id": "catalog"},
    timeout=30,
)


@runtime.workflow
def fulfill_order(context, order):
    def finish(result):
        receipt = {"id": order["id"], "result": result}
        return context.call_activity(send_receipt, input=receipt, retry_policy=RETRY)

    for item in order["items"]:
        if not (yield context.call_activity(reserve, input=item, retry_policy=RETRY)):
            yield finish("sold out")
            return
    try:
        yield context.call_activity(charge, input=order["card"])
    except Exception:
        yield finish("declined")
        raise
    yield finish("paid")


@runtime.activity
def reserve(_context, item):
    path = f"/products/{item['product']}/reservations"
    response = catalog.post(path, json={"quantity": item["quantity"]})
    if response.status_code == httpx.codes.CONFLICT:
        return False
    response.raise_for_status()
    return True


@runtime.activity
def charge(_context, card):
    if card == "expired":
        raise ValueError("the card has expired")


@runtime.activity
def send_receipt(_context, receipt):
    with DaprClient() as dapr:
        dapr.publish_event("events", "receipts", json.dumps(receipt), data_content_type="application/json")
