const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");
const { readFileSync, writeFileSync } = require("node:fs");
const { join } = require("node:path");
const test = require("node:test");
const { address, onPage, waitForRates } = require("./browser.js");

const PICTURE = join(__dirname, "../../../../docs/console.webp");
// The digest covers the page's HTML and CSS instead of the image, because rendering differs between
// browsers.
const DIGEST = join(__dirname, "../../../../docs/console.webp.sha256");

test("the screenshot in the README is up to date", () =>
  onPage({ viewport: { width: 1200, height: 760 }, deviceScaleFactor: 1.5 }, async (page, context) => {
    // The picture needs a longer history than the digest does.
    await waitForRates(process.env.UPDATE_EXPECT ? 9 : 1);
    await page.goto(address);
    await page.locator("trilby-chart canvas").first().waitFor();
    const html = await page.locator("body").evaluate((body) => {
      const copy = body.cloneNode(true);
      copy.querySelectorAll("time, #charts").forEach((element) => element.replaceWith("time"));
      return copy.innerHTML;
    });
    const styles = await page.request.get(`${address}assets/console.css`);
    const digest = createHash("sha256").update(html).update(await styles.text()).digest("hex");
    if (process.env.UPDATE_EXPECT) {
      const protocol = await context.newCDPSession(page);
      const { data } = await protocol.send("Page.captureScreenshot", { format: "webp", quality: 70 });
      writeFileSync(PICTURE, Buffer.from(data, "base64"));
      writeFileSync(DIGEST, `${digest}\n`);
    }
    assert.equal(readFileSync(DIGEST, "utf8").trim(), digest,
      "to update the screenshot, run: UPDATE_EXPECT=1 cargo test -p trilby-console --test browser picture");
  }));
