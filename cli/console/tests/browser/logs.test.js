const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const test = require("node:test");
const { address, follow, onPage } = require("./browser.js");

const MEBIBYTES = 300;

test("100,000 lines a minute of three pods are in order of time, and no load for the browser", () =>
  onPage({}, async (page, context) => {
    await page.goto(`${address}apps/web/front/logs`);
    const protocol = await context.browser().newBrowserCDPSession();
    for (let look = 0; look < 5; look += 1) {
      const first = await page.locator("tbody tr").first().innerText();
      await page.waitForFunction((first) => document.querySelector("tbody tr").innerText !== first, first);
      const rows = await page.locator("tbody tr").evaluateAll((rows) =>
        rows.map((row) => [...row.children].map((it) => it.textContent)));
      const times = rows.map((row) => row[0]);
      assert.deepEqual(times, [...times].sort().reverse());
      assert.equal(new Set(rows.map((row) => row[1])).size, 3, "not all pods are there");
      const { processInfo } = await protocol.send("SystemInfo.getProcessInfo");
      for (const { id, type } of processInfo.filter((it) => it.type === "renderer")) {
        const kibibytes = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${id}/status`))[1];
        assert.ok(kibibytes / 1024 < MEBIBYTES, `${type} has ${kibibytes} kB`);
      }
    }
    await page.getByLabel("Search").fill("front-5d4c8-1");
    await follow(page, "button", "Filter");
    const pods = await page.locator("tbody td:nth-child(2)").allInnerTexts();
    assert.deepEqual([...new Set(pods)], ["front-5d4c8-1"]);
  }));
