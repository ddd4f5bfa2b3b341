const assert = require("node:assert/strict");
const test = require("node:test");
const { address, follow, onPage } = require("./browser.js");

/** Waits until the page has received `count` live updates and has rendered the last one. */
async function updates(page, count) {
  await page.evaluate((count) => new Promise((resolve) => {
    let left = count;
    document.addEventListener("htmx:sse:after:message", () => {
      left -= 1;
      if (left === 0) requestAnimationFrame(() => requestAnimationFrame(resolve));
    });
  }), count);
}

test("live updates preserve focus, text selection and scroll position", () =>
  onPage({ viewport: { width: 900, height: 200 } }, async (page) => {
    // The fixture keeps adding and removing a row above the focused one.
    await page.goto(`${address}apps?sort=app`);
    await page.getByRole("link", { name: "invoices" }).focus();
    await page.evaluate(() => {
      const cell = [...document.querySelectorAll("td")].find((td) => td.textContent === "Deployment front");
      getSelection().selectAllChildren(cell);
    });
    const position = () => page.evaluate(() => document.activeElement.getBoundingClientRect().top);
    const before = await position();
    assert.ok(await page.evaluate(() => scrollY > 0), "the page is too short to scroll");
    for (let update = 0; update < 5; update += 1) {
      await updates(page, 1);
      const kept = await page.evaluate(() => [document.activeElement.textContent, String(getSelection())]);
      assert.deepEqual(kept, ["invoices", "Deployment front"]);
      // Browsers scroll by whole pixels.
      const moved = Math.abs((await position()) - before);
      assert.ok(moved < 2, `the focused link moved by ${moved} pixels`);
    }
  }));

test("changes appear without a reload", () =>
  onPage({}, async (page) => {
    await page.goto(`${address}apps/web/front`);
    const restarts = page.locator("tbody tr").first().locator("td").nth(2);
    const before = Number(await restarts.innerText());
    await updates(page, 2);
    assert.ok(Number(await restarts.innerText()) > before);
  }));

test("live updates do not add rows that the filter excludes", () =>
  onPage({}, async (page) => {
    await page.goto(`${address}apps`);
    await page.getByLabel("Namespace").selectOption("web");
    await follow(page, "button", "Filter");
    await page.evaluate(() => {
      window.names = new Set();
      const record = () => document.querySelectorAll("tbody tr td:nth-child(2)").forEach((cell) => names.add(cell.textContent));
      new MutationObserver(record).observe(document.body, { childList: true, subtree: true, characterData: true });
      record();
    });
    // The fixture keeps adding and removing an app in another namespace.
    await updates(page, 3);
    assert.deepEqual(await page.evaluate(() => [...names]), ["web"]);
  }));

test("updates can be paused", () =>
  onPage({}, async (page, context) => {
    await page.goto(`${address}apps/web/front`);
    await follow(page, "link", "Pause updates");
    const before = await page.locator("#live").innerText();
    const live = await context.newPage();
    await live.goto(`${address}apps/web/front`);
    await updates(live, 2);
    assert.equal(await page.locator("#live").innerText(), before);
  }));
