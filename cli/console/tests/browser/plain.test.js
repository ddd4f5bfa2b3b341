const assert = require("node:assert/strict");
const test = require("node:test");
const { address, follow, onEachPage, onPage } = require("./browser.js");

test("every page has content without JavaScript", () =>
  onPage({ javaScriptEnabled: false }, async (page) => {
    const pages = await onEachPage(page, address, async (path) => {
      const text = await page.locator("#live").innerText();
      assert.ok(text.trim() !== "", `${path} is empty`);
    });
    assert.ok(pages >= 15, `only ${pages} pages`);
  }));

test("lists can be filtered and sorted without JavaScript", () =>
  onPage({ javaScriptEnabled: false }, async (page) => {
    await page.goto(`${address}apps`);
    await page.getByLabel("Namespace").selectOption("orders");
    await follow(page, "button", "Filter");
    await follow(page, "link", "App");
    const names = await page.locator("tbody th").allInnerTexts();
    assert.deepEqual(names, ["basket", "invoices", "payments"]);
  }));
