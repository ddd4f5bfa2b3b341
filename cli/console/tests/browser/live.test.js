const assert = require("node:assert/strict");
const test = require("node:test");
const { address, follow, onPage } = require("./browser.js");

/** Waits until the pages' own stream has changed the page so often, and it was drawn. */
async function updates(page, count) {
  await page.evaluate((count) => new Promise((resolve) => {
    let left = count;
    document.addEventListener("htmx:sse:after:message", () => {
      left -= 1;
      if (left === 0) requestAnimationFrame(() => requestAnimationFrame(resolve));
    });
  }), count);
}

test("updates leave focus, selected text and place alone", () =>
  onPage({ viewport: { width: 900, height: 200 } }, async (page) => {
    // A row above what is looked at comes and goes.
    await page.goto(`${address}apps?sort=app`);
    await page.getByRole("link", { name: "invoices" }).focus();
    await page.evaluate(() => {
      const cell = [...document.querySelectorAll("td")].find((it) => it.textContent === "Deployment front");
      getSelection().selectAllChildren(cell);
    });
    const place = () => page.evaluate(() => document.activeElement.getBoundingClientRect().top);
    const before = await place();
    assert.ok(await page.evaluate(() => scrollY > 0), "the page is too short to scroll");
    for (let update = 0; update < 5; update += 1) {
      await updates(page, 1);
      const kept = await page.evaluate(() => [document.activeElement.textContent, String(getSelection())]);
      assert.deepEqual(kept, ["invoices", "Deployment front"]);
      // Browsers scroll by whole pixels.
      const moved = Math.abs((await place()) - before);
      assert.ok(moved < 2, `it moved by ${moved} pixels`);
    }
  }));

test("what changes is on the page without a reload", () =>
  onPage({}, async (page) => {
    await page.goto(`${address}apps/web/front`);
    const restarts = page.locator("tbody tr").first().locator("td").nth(2);
    const before = Number(await restarts.innerText());
    await updates(page, 2);
    assert.ok(Number(await restarts.innerText()) > before);
  }));

test("no row outside a filter appears", () =>
  onPage({}, async (page) => {
    await page.goto(`${address}apps`);
    await page.getByLabel("Namespace").selectOption("web");
    await follow(page, "button", "Filter");
    await page.evaluate(() => {
      window.names = new Set();
      const note = () => document.querySelectorAll("tbody tr td:nth-child(2)").forEach((it) => names.add(it.textContent));
      new MutationObserver(note).observe(document.body, { childList: true, subtree: true, characterData: true });
      note();
    });
    await page.waitForTimeout(10_000);
    assert.deepEqual(await page.evaluate(() => [...names]), ["web"]);
  }));

test("updates can be paused", () =>
  onPage({}, async (page) => {
    await page.goto(`${address}apps/web/front`);
    await follow(page, "link", "Pause updates");
    const before = await page.locator("#live").innerText();
    await page.waitForTimeout(3_000);
    assert.equal(await page.locator("#live").innerText(), before);
  }));
