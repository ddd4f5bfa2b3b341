const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const test = require("node:test");
const { address, follow, onPage } = require("./browser.js");

const MAX_RENDERER_MIB = 300;

test("100,000 log lines per minute from three pods stay sorted and use bounded browser memory", () =>
  onPage({}, async (page, context) => {
    await page.goto(`${address}apps/web/front/logs`);
    const protocol = await context.browser().newBrowserCDPSession();
    for (let round = 0; round < 5; round += 1) {
      const first = await page.locator("tbody tr").first().innerText();
      await page.waitForFunction((first) => document.querySelector("tbody tr").innerText !== first, first);
      const rows = await page.locator("tbody tr").evaluateAll((rows) =>
        rows.map((row) => [...row.children].map((cell) => cell.textContent)));
      const times = rows.map((row) => row[0]);
      assert.deepEqual(times, [...times].sort().reverse());
      assert.equal(new Set(rows.map((row) => row[1])).size, 3, "the log lines of some pods are missing");
      const { processInfo } = await protocol.send("SystemInfo.getProcessInfo");
      for (const { id, type } of processInfo.filter((info) => info.type === "renderer")) {
        const kibibytes = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${id}/status`))[1];
        assert.ok(kibibytes / 1024 < MAX_RENDERER_MIB, `${type} uses ${kibibytes} kB`);
      }
    }
    await page.getByLabel("Search").fill("front-5d4c8-1");
    await follow(page, "button", "Filter");
    const pods = await page.locator("tbody td:nth-child(2)").allInnerTexts();
    assert.deepEqual([...new Set(pods)], ["front-5d4c8-1"]);
  }));
