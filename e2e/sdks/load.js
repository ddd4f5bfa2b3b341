// Sends GET requests to the Dapr API of a key at a fixed rate, and prints the result as JSON.
// Usage: node load.js PATH RATE SECONDS
const http2 = require("node:http2");
const { setTimeout: sleep } = require("node:timers/promises");

const [path, rate, seconds] = process.argv.slice(2);
const session = http2.connect(process.env.DAPR_HTTP_ENDPOINT);
const headers = { "dapr-api-token": process.env.DAPR_API_TOKEN };
const statuses = {};

function call() {
  const started = performance.now();
  const request = session.request({ ...headers, ":path": path });
  request.on("response", ({ ":status": status }) => {
    statuses[status] = (statuses[status] ?? 0) + 1;
  });
  return new Promise((resolve) => {
    request.resume().on("close", () => resolve(performance.now() - started));
  });
}

session.on("connect", async () => {
  const started = performance.now();
  const calls = [];
  while (calls.length < rate * seconds) {
    const wait = started + (calls.length * 1000) / rate - performance.now();
    if (wait > 0) await sleep(wait);
    calls.push(call());
  }
  const millis = (await Promise.all(calls)).sort((a, b) => a - b);
  const percentile = (share) => Number(millis[Math.floor(millis.length * share)].toFixed(2));
  const elapsed = Math.ceil((performance.now() - started) / 1000);
  console.log(JSON.stringify({ statuses, p50: percentile(0.5), p99: percentile(0.99), seconds: elapsed }));
  session.close();
});
