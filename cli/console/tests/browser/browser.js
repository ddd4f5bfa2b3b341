// Chromium, and pages that fail a test at whatever is wrong with them.
const assert = require("node:assert/strict");
const test = require("node:test");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

const address = process.env.CONSOLE;
let browser;
test.before(async () => {
  browser = await chromium.launch({ executablePath: "/usr/bin/chromium" });
  const isReading = async () => {
    const answer = await fetch(address, { headers: { accept: "application/json" } });
    return (await answer.json()).notes.some((it) => it.includes("being read"));
  };
  while (await isReading());
});
test.after(() => browser.close());

/** Errors in the browser's console that are no fault of a page. */
const HARMLESS = [
  // The page where people log in.
  "status of 401",
  // A page is left while it asks for an update. What fails for another reason is told as "Failed to load resource", too.
  "htmx:error: Failed to fetch",
];

/** Runs a part of a test on a new page; the options are those of Playwright's contexts. */
async function onPage(options, act) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, ...options });
  // A busy machine is no failure.
  context.setDefaultTimeout(120_000);
  const page = await context.newPage();
  const wrong = [];
  page.on("pageerror", (error) => wrong.push(`${page.url()}: ${error}`));
  // Whatever the policy forbids is told here, too.
  page.on("console", (said) => {
    const isWrong = said.type() === "error" && !HARMLESS.some((text) => said.text().includes(text));
    if (isWrong) wrong.push(`${page.url()}: ${said.text()}`);
  });
  page.on("request", (request) => {
    if (new URL(request.url()).origin !== new URL(page.url() === "about:blank" ? request.url() : page.url()).origin) {
      wrong.push(`${page.url()} asks for ${request.url()}`);
    }
  });
  await act(page, context);
  await context.close();
  assert.deepEqual(wrong, []);
}

/** Clicks on a link or a button, and waits for its page: the click alone returns when that begins to load. */
async function follow(page, role, name) {
  await page.getByRole(role, { name, exact: true }).click();
  await page.waitForLoadState();
}

/** What pages of one kind have in common: there is one for each app, resource and finding. */
function kind(path) {
  return path.replace(/(apps|resources\/[^/]+)\/[^/]+\/[^/]+/, "$1/*").replace(/findings\/.+/, "findings/*");
}

/** Follows links from the first page on, and calls `see` on one page of each kind. Returns how many there are. */
async function onEachPage(page, first, see) {
  const seen = new Set([kind(first)]);
  const ahead = [first];
  for (const next of ahead) {
    const answer = await page.goto(next);
    assert.equal(answer.status(), 200, next);
    await see(new URL(next).pathname);
    for (const link of await page.locator("a[href]").evaluateAll((links) => links.map((it) => it.href))) {
      const path = link.split(/[?#]/)[0];
      if (!seen.has(kind(path))) {
        seen.add(kind(path));
        ahead.push(path);
      }
    }
  }
  return ahead.length;
}

/** What axe-core finds on a page as it is now. */
async function violations(page, options = {}) {
  // Its own value can't be sent back.
  await page.evaluate(`${axe.source}; null`);
  const found = await page.evaluate((options) => window.axe.run(options).then((it) => it.violations), options);
  return found.map((it) => `${it.id}: ${it.nodes.map((node) => node.html).join("\n")}`);
}

module.exports = { address, follow, onEachPage, onPage, violations };
