const assert = require("node:assert/strict");
const test = require("node:test");
const { address, onEachPage, onPage, violations } = require("./browser.js");

test("axe finds nothing on any page, in light and dark, and none is wider than a phone", () =>
  onPage({}, async (page) => {
    const pages = await onEachPage(page, address, async (path) => {
      assert.deepEqual(await violations(page), [], path);
      await page.emulateMedia({ colorScheme: "dark" });
      assert.deepEqual(await violations(page, { runOnly: ["color-contrast"] }), [], `${path} in dark`);
      await page.emulateMedia({ colorScheme: "light" });
      await page.setViewportSize({ width: 320, height: 800 });
      const width = await page.evaluate(() => document.documentElement.scrollWidth);
      assert.equal(width, 320, `${path} scrolls sideways`);
      await page.setViewportSize({ width: 1280, height: 800 });
    });
    assert.ok(pages >= 15, `only ${pages} pages`);
  }));

test("the keyboard leads from the overview to a line of a log", () =>
  onPage({}, async (page) => {
    await page.goto(address);
    for (const name of ["Apps", "front", "Logs"]) {
      const isThere = () => page.evaluate(() => document.activeElement.textContent);
      for (let steps = 0; (await isThere()) !== name; steps += 1) {
        assert.ok(steps < 100, `no way to ${name}`);
        await page.keyboard.press("Tab");
      }
      await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
    }
    await page.getByText("was taken by front").first().waitFor();
  }));
