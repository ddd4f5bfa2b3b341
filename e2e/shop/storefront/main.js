// The public API of the shop.
import { ActorId, ActorProxyBuilder, DaprClient, HttpMethod } from "@dapr/dapr";
import express from "express";

// The SDK takes the actor type from the name of a class. The app `orders` hosts the actors.
class Cart {}

const dapr = new DaprClient();
const carts = new ActorProxyBuilder(Cart, dapr);
const app = express();
app.use(express.json({ type: ["application/json", "application/cloudevents+json"] }));

// The SDK returns the error of a write instead of throwing it. A handler that ignored the error
// would acknowledge a message that it has not stored.
async function saveReceipt(receipt) {
  const { error } = await dapr.state.save("receipts", [{ key: receipt.id, value: receipt }]);
  if (error) throw error;
}

app.get("/healthz", (_request, response) => response.sendStatus(204));

app.get("/products/:id", async (request, response) => {
  response.json(await dapr.invoker.invoke("catalog", `products/${request.params.id}`, HttpMethod.GET));
});

app.put("/products/:id", async (request, response) => {
  await dapr.invoker.invoke("catalog", `products/${request.params.id}`, HttpMethod.PUT, request.body);
  response.sendStatus(204);
});

app.post("/carts/:id/items", async (request, response) => {
  await carts.build(new ActorId(request.params.id)).add(request.body);
  response.sendStatus(204);
});

app.post("/carts/:id/checkout", async (request, response) => {
  const { id } = request.params;
  const items = await carts.build(new ActorId(id)).items();
  const { error } = await dapr.pubsub.publish("events", "orders", { id, items, card: request.body.card });
  if (error) throw error;
  response.status(202).location(`/receipts/${id}`).end();
});

app.post("/events/receipts", async (request, response) => {
  await saveReceipt(request.body.data);
  response.json({ status: "SUCCESS" });
});

// The SDK's client has no method for the Jobs API. daprd 1.17 has only the alpha path.
app.put("/coupons/:id", async (request, response) => {
  const scheduled = await fetch(`http://127.0.0.1:${process.env.DAPR_HTTP_PORT}/v1.0-alpha1/jobs/${request.params.id}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({
      dueTime: `${request.body.seconds}s`,
      data: { result: "expired" },
      // With the default policy, the scheduler drops a job after three failed retries.
      failurePolicy: { constant: { interval: "2s" } },
    }),
  });
  const text = await scheduled.text();
  // daprd repeats its call when a scheduler replica restarts. Each coupon has its own name, so an
  // existing job is the one of this request (docs/known-issues.md).
  if (text.includes("job already exists")) response.sendStatus(204);
  else response.status(scheduled.status).send(text);
});

app.post("/job/:id", async (request, response) => {
  await saveReceipt({ id: request.params.id, result: "expired" });
  response.sendStatus(200);
});

app.get("/receipts/:id", async (request, response) => {
  const receipt = await dapr.state.get("receipts", request.params.id);
  if (receipt) response.json(receipt);
  else response.sendStatus(404);
});

// The SDK reports the status of a failed call as JSON in the message of its error.
app.use((error, _request, response, _next) => {
  const status = /"status":(\d+)}$/.exec(error.message)?.[1];
  response.status(Number(status ?? 502)).json({ error: error.message });
});

const server = app.listen(3000);
// daprd reuses an idle connection for 90 seconds. A call fails if the app closes it just then.
server.keepAliveTimeout = 120_000;
process.on("SIGTERM", () => server.close(() => process.exit()));
