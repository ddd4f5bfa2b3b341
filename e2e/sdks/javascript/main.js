// Uses Dapr's JavaScript SDK with its default settings. See ecosystem/gateway/sdks.rs for the output.
const assert = require("node:assert");
const { existsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { CommunicationProtocolEnum, DaprClient, DaprWorkflowClient, WorkflowRuntime } = require("@dapr/dapr");

const double = async (_context, number) => 2 * number;
async function* doubling(context, number) {
  return yield context.callActivity(double, number);
}

let runs = 0;
async function count(_context, number) {
  runs += 1;
  return number;
}
async function* counting(context, width) {
  // The SDK drops work items while 110 are unfinished, so each workflow runs 25 activities at a time.
  let total = 0;
  while (total < width) {
    const numbers = yield context.whenAll(Array.from({ length: 25 }, () => context.callActivity(count, 1)));
    total += numbers.reduce((sum, number) => sum + number);
  }
  return total;
}

async function state(client) {
  await client.state.save("statestore", [{ key: "key", value: "value" }]);
  assert.equal(await client.state.get("statestore", "key"), "value");
}

async function publish(client) {
  assert.ifError((await client.pubsub.publish("broker", "javascript", "event")).error);
}

async function invocation(client) {
  assert.match(await client.invoker.invoke("back", "hello"), /^back-/);
}

async function workflow() {
  const workflows = new DaprWorkflowClient();
  const instance = await workflows.scheduleNewWorkflow(doubling, 21);
  assert.equal((await workflows.waitForWorkflowCompletion(instance, true, 45)).serializedOutput, "42");
}

async function waitThroughDeactivations(workflows, instance) {
  const deadline = Date.now() + 90_000;
  while (Date.now() < deadline) {
    try {
      return await workflows.waitForWorkflowCompletion(instance, true, (deadline - Date.now()) / 1000);
    } catch (error) {
      if (!String(error).includes("actor is closed")) throw error;
    }
  }
  assert.fail("timed out");
}

async function fanOut() {
  const workflows = new DaprWorkflowClient();
  const instances = await Promise.all([1, 2, 3, 4].map(() => workflows.scheduleNewWorkflow(counting, 250)));
  for (const instance of instances) {
    assert.equal((await waitThroughDeactivations(workflows, instance)).serializedOutput, "250");
  }
  assert.equal(runs, 1000);
}

async function attempt(name, feature) {
  const timeout = sleep(100_000).then(() => assert.fail("timed out"));
  try {
    await Promise.race([feature(), timeout]);
    console.log(`${name}: ok`);
  } catch (error) {
    console.log(`${name}: failed: ${error}`);
  }
}

async function main() {
  const runtime = new WorkflowRuntime().registerWorkflow(doubling).registerActivity(double);
  await runtime.registerWorkflow(counting).registerActivity(count).start();
  const http = new DaprClient();
  const grpc = new DaprClient({ communicationProtocol: CommunicationProtocolEnum.GRPC });
  for (const feature of [state, publish, invocation]) await attempt(feature.name, () => feature(http));
  for (const feature of [state, publish]) await attempt(`${feature.name} over gRPC`, () => feature(grpc));
  await attempt("workflow", workflow);
  await attempt("fan_out", fanOut);
  console.log("waiting");
  while (!existsSync(process.argv[2])) await sleep(200);
  await sleep(10_000);
  await attempt("workflow after a broken stream", workflow);
  console.log("done");
  process.exit(0);
}

main();
