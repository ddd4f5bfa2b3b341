// Uses the shop at a steady rate, and counts what it does. This program has no sidecar.
//
//   POST /start              Fills the catalog, and starts browsing and ordering.
//   POST /start-coupons      Also starts creating coupons, which expire through Dapr's Jobs API.
//   POST /stop               Starts no further requests.
//   POST /order-whole-stock  Orders all items, which is possible only after the stock was refilled.
//   POST /longest-pause      Returns and resets the longest time between two successes of one kind.
//   GET /counts              Returns the counts of the finished requests, and the number of pending ones.
//   GET /missing             Returns the accepted orders and coupons that lack the right receipt.
const { createServer } = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");

// Outside Kubernetes, no Service spreads the requests, so each one goes to a random address.
const STOREFRONTS = (process.env.STOREFRONTS ?? "storefront").split(",");
const VIEWS_PER_SECOND = 8;
const ORDERS_PER_SECOND = 1;
const COUPONS_PER_SECOND = 1;
const MAX_COUPON_SECONDS = Number(process.env.MAX_COUPON_SECONDS ?? 120);
const STOCK = 100;
const RESTOCK_MILLIS = 2000;
const PRODUCTS = {
  hat: { cents: 4900, itemsPerPack: 1 },
  socks: { cents: 1200, itemsPerPack: 3 },
  broken: { cents: 100, itemsPerPack: 0 },
};
const RESULTS = ["paid", "paid", "declined", "paid", "sold out", "paid", "declined", "paid"];

const counts = { views: 0, brokenViews: 0, orders: 0, paid: 0, "sold out": 0, declined: 0, coupons: 0, failures: [] };
const awaitedReceipts = new Map();
const started = { view: 0, order: 0, coupon: 0 };
let timers = [];
let pending = 0;
let longestPause = 0;

async function send(method, path, body, expectedStatus) {
  const storefront = STOREFRONTS[Math.floor(Math.random() * STOREFRONTS.length)];
  const response = await fetch(`http://${storefront}${path}`, {
    method,
    // Like an ingress controller, the client keeps no connection to a pod that has left the Service.
    headers: { "content-type": "application/json", connection: "close" },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(45_000),
  });
  const text = await response.text();
  if (response.status !== expectedStatus) throw new Error(`${method} ${path}: ${response.status} ${text}`);
  return text;
}

// The broken product gets 3% of the views. The console and the alerts tolerate 5% of failures.
async function view(number) {
  if (number % 32 === 16) {
    await send("GET", "/products/broken", undefined, 500);
    counts.brokenViews++;
  } else if (number % 8 === 1) {
    await send("GET", "/products/unknown", undefined, 404);
  } else {
    await send("GET", number % 2 ? "/products/hat" : "/products/socks", undefined, 200);
  }
  counts.views++;
}

function order(number) {
  const result = RESULTS[number % RESULTS.length];
  return checkOut(`order-${number}`, result === "sold out" ? STOCK + 1 : 1, result);
}

async function checkOut(id, quantity, result) {
  const item = { product: "hat", quantity };
  await send("POST", `/carts/${id}/items`, item, 204);
  await send("POST", `/carts/${id}/checkout`, { card: result === "declined" ? "expired" : "valid" }, 202);
  awaitedReceipts.set(id, result);
  counts.orders++;
  counts[result]++;
}

async function coupon(number) {
  const id = `coupon-${number}`;
  await send("PUT", `/coupons/${id}`, { seconds: number % MAX_COUPON_SECONDS }, 204);
  awaitedReceipts.set(id, "expired");
  counts.coupons++;
}

function repeat(action, perSecond) {
  let lastSuccess = Date.now();
  const recordSuccess = () => {
    longestPause = Math.max(longestPause, Date.now() - lastSuccess);
    lastSuccess = Date.now();
  };
  return setInterval(async () => {
    pending++;
    const now = Date.now();
    await action(++started[action.name]).then(recordSuccess, (error) => {
      counts.failures.push({ started: now, description: `${action.name}: ${error} ${error.cause ?? ""}` });
    });
    pending--;
  }, 1000 / perSecond);
}

const routes = {
  async "/start"() {
    for (const [id, product] of Object.entries(PRODUCTS)) await send("PUT", `/products/${id}`, product, 204);
    timers = [repeat(view, VIEWS_PER_SECOND), repeat(order, ORDERS_PER_SECOND)];
  },
  "/start-coupons"() {
    timers.push(repeat(coupon, COUPONS_PER_SECOND));
  },
  "/stop": () => timers.forEach(clearInterval),
  async "/order-whole-stock"() {
    await sleep(2 * RESTOCK_MILLIS);
    await checkOut("whole-stock", STOCK, "paid");
  },
  "/longest-pause"() {
    const millis = longestPause;
    longestPause = 0;
    return millis;
  },
  "/counts": () => ({ ...counts, pending, seconds: performance.now() / 1000 }),
  async "/missing"() {
    for (const [id, result] of awaitedReceipts) {
      const receipt = await send("GET", `/receipts/${id}`, undefined, 200).catch(() => "{}");
      if (JSON.parse(receipt).result === result) awaitedReceipts.delete(id);
    }
    return [...awaitedReceipts.keys()];
  },
};

createServer(async (request, response) => {
  try {
    response.end(JSON.stringify((await routes[request.url]()) ?? null));
  } catch (error) {
    response.writeHead(500).end(String(error));
  }
}).listen(3000);
