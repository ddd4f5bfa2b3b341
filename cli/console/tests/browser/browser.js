// Launches Chromium and provides pages that fail the test on script errors, console errors and
// cross-origin requests.
const assert = require("node:assert/strict");
const test = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

const address = process.env.CONSOLE;
let browser;
test.before(async () => {
  browser = await chromium.launch({ executablePath: "/usr/bin/chromium" });
  const isLoading = async () => {
    const response = await fetch(address, { headers: { accept: "application/json" } });
    return (await response.json()).notes.some((note) => note.includes("Loading cluster data"));
  };
  while (await isLoading()) await sleep(100);
});
test.after(() => browser.close());

/** Errors in the browser console that do not indicate a bug in a page. */
const HARMLESS = [
  // The login page is served with status 401.
  "status of 401",
  // Logged when the test navigates away during an update request. Other failures are still
  // detected, because they also log "Failed to load resource".
  "htmx:error: Failed to fetch",
];

/** Runs `act` on a new page. `options` are passed to Playwright's `newContext`. */
async function onPage(options, act) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, ...options });
  // Use a long timeout, so that tests do not fail on a busy host.
  context.setDefaultTimeout(120_000);
  const page = await context.newPage();
  const errors = [];
  page.on("pageerror", (error) => errors.push(`${page.url()}: ${error}`));
  // Content Security Policy violations are also logged to the browser console.
  page.on("console", (message) => {
    const isError = message.type() === "error" && !HARMLESS.some((text) => message.text().includes(text));
    if (isError) errors.push(`${page.url()}: ${message.text()}`);
  });
  page.on("request", (request) => {
    if (new URL(request.url()).origin !== new URL(page.url() === "about:blank" ? request.url() : page.url()).origin) {
      errors.push(`${page.url()} sent a cross-origin request to ${request.url()}`);
    }
  });
  await act(page, context);
  await context.close();
  assert.deepEqual(errors, []);
}

/** Clicks a link or button and waits for the next page to load. The click alone returns earlier. */
async function follow(page, role, name) {
  await page.getByRole(role, { name, exact: true }).click();
  await page.waitForLoadState();
}

/** Replaces the names of apps, resources and findings with `*`, so pages of one kind compare equal. */
function kind(path) {
  return path.replace(/(apps|resources\/[^/]+)\/[^/]+\/[^/]+/, "$1/*").replace(/(findings|jobs)\/.+/, "$1/*");
}

/** Crawls the links from `first` and calls `visit` on one page of each kind. Returns the page count. */
async function onEachPage(page, first, visit) {
  const seen = new Set([kind(first)]);
  const queue = [first];
  for (const next of queue) {
    const response = await page.goto(next);
    assert.equal(response.status(), 200, next);
    await visit(new URL(next).pathname);
    for (const link of await page.locator("a[href]:not([rel~=external])").evaluateAll((links) => links.map((anchor) => new URL(anchor.getAttribute("href"), document.baseURI).href))) {
      const path = link.split(/[?#]/)[0];
      if (!seen.has(kind(path))) {
        seen.add(kind(path));
        queue.push(path);
      }
    }
  }
  return queue.length;
}

/** Returns the accessibility violations that axe-core finds on the page in its current state. */
async function violations(page, options = {}) {
  // End the script with `null`, because its own result cannot be serialized.
  await page.evaluate(`${axe.source}; null`);
  const found = await page.evaluate((options) => window.axe.run(options).then((results) => results.violations), options);
  return found.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join("\n")}`);
}

/** Waits until the console has computed the rates of `rounds` rounds. A round takes ten seconds. */
async function waitForRates(rounds = 1) {
  for (;;) {
    const { history } = await (await fetch(address, { headers: { accept: "application/json" } })).json();
    if (history.filter((row) => row.callsPerSecond > 0).length >= rounds) return;
    await sleep(500);
  }
}

module.exports = { address, follow, onEachPage, onPage, violations, waitForRates };
