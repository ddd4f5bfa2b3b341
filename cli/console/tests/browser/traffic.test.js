const assert = require("node:assert/strict");
const test = require("node:test");
const { address, follow, onPage, waitForRates } = require("./browser.js");

// The tests run concurrently, because they wait for the same rounds of rates.
test.describe("traffic", { concurrency: true }, () => {
  test("an update redraws the charts and keeps a fold open", () =>
    onPage({}, async (page) => {
      await waitForRates();
      await page.goto(address);
      await page.getByText(/All calls from \S+ to payments fail/).waitFor();
      await page.getByText("Show the charts as a table").click();
      const rows = page.getByRole("table", { name: "History" }).locator("tbody tr");
      const picture = () => page.locator("trilby-chart canvas").first().evaluate((canvas) => canvas.toDataURL());
      const [count, before] = [await rows.count(), await picture()];
      await rows.nth(count).waitFor();
      assert.notEqual(await picture(), before);
      assert.equal(await page.locator("trilby-chart canvas").count(), 3);
    }));

  test("the graph and its table show the same calls, and a node keeps the focus", () =>
    onPage({}, async (page) => {
      await waitForRates();
      await page.goto(`${address}graph`);
      const graph = page.locator("trilby-graph");
      await graph.locator(".edge.critical").waitFor({ state: "attached" });
      assert.equal(await graph.locator(".edge").count(), await page.locator("tbody tr").count());
      await graph.locator("a", { hasText: "basket" }).focus();
      const before = await graph.getAttribute("data-picture");
      await page.waitForFunction((before) => document.getElementById("graph").dataset.picture !== before, before);
      await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
      assert.equal(await page.locator("h1").innerText(), "basket in orders");
    }));

  test("the graph can be filtered by app", () =>
    onPage({}, async (page) => {
      await waitForRates();
      await page.goto(`${address}graph`);
      await page.getByRole("searchbox", { name: "App" }).fill("search");
      await follow(page, "button", "Filter");
      await page.locator(".node").first().waitFor();
      assert.deepEqual(await page.locator(".node .name").allTextContents(), ["front", "search", "Refund"]);
    }));
});
