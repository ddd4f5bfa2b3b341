// Passes each event on to the output "ledger". Stands in for OpenFunction's framework for Node.js.
const { DaprClient, DaprServer } = require("@dapr/dapr");

const { inputs, outputs, port } = JSON.parse(process.env.FUNC_CONTEXT);
const server = new DaprServer("127.0.0.1", port);
const client = new DaprClient();

const record = (data) => client.binding.send(outputs.ledger.componentName, "create", { data });

for (const { componentName, componentType, uri } of Object.values(inputs)) {
  if (componentType.startsWith("pubsub.")) {
    server.pubsub.subscribe(componentName, uri, record);
  } else {
    server.binding.receive(componentName, () => record(process.env.REVISION));
  }
}
server.start();
