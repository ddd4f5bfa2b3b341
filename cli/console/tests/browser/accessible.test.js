const assert = require("node:assert/strict");
const test = require("node:test");
const { address, onEachPage, onPage, violations, waitForRates } = require("./browser.js");

// This test is first, because it needs no rates.
test("the logs of an app are reachable from the overview by keyboard", () =>
  onPage({}, async (page) => {
    await page.goto(address);
    for (const name of ["Apps", "front", "Logs"]) {
      const focusedText = () => page.evaluate(() => document.activeElement.textContent);
      for (let steps = 0; (await focusedText()) !== name; steps += 1) {
        assert.ok(steps < 100, `${name} is not reachable with the Tab key`);
        await page.keyboard.press("Tab");
      }
      await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
    }
    await page.getByText("was taken by front").first().waitFor();
  }));

test("every page passes axe in light and dark mode, and fits a phone screen", () =>
  onPage({}, async (page) => {
    await waitForRates();
    const pages = await onEachPage(page, address, async (path) => {
      await page.locator("details").evaluateAll((folds) => folds.forEach((fold) => { fold.open = true; }));
      assert.deepEqual(await violations(page), [], path);
      await page.emulateMedia({ colorScheme: "dark" });
      assert.deepEqual(await violations(page, { runOnly: ["color-contrast"] }), [], `${path} in dark mode`);
      await page.emulateMedia({ colorScheme: "light" });
      await page.setViewportSize({ width: 320, height: 800 });
      const width = await page.evaluate(() => document.documentElement.scrollWidth);
      assert.equal(width, 320, `${path} scrolls horizontally`);
      await page.setViewportSize({ width: 1280, height: 800 });
    });
    assert.ok(await page.locator(".brand img").evaluate((logo) => logo.decode().then(() => true)));
    assert.ok(pages >= 15, `only ${pages} pages`);
  }));
