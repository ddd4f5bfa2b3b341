const assert = require("node:assert/strict");
const { generateKeyPairSync, sign } = require("node:crypto");
const { readFileSync } = require("node:fs");
const test = require("node:test");
const { onPage } = require("./browser.js");

const { ISSUER, LOGIN, PROXY } = process.env;
const PROVIDER_KEY = readFileSync("signing.key");
const OTHER_KEY = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
/** The headers in which proxies commonly report a user. */
const NAMES_ANN = { "x-forwarded-email": "ann@example.com", "x-forwarded-user": "ann", "x-forwarded-groups": "web" };

/** Returns an `Authorization` header with an ID token for `ann`. */
function tokenOfAnn(key, changes = {}) {
  const exp = Math.floor(Date.now() / 1000) + 600;
  const claims = { iss: ISSUER, aud: "console", exp, sub: "ann", email: "ann@example.com", groups: ["web"], ...changes };
  const encode = (part) => Buffer.from(JSON.stringify(part)).toString("base64url");
  const text = `${encode({ alg: "RS256", kid: "key" })}.${encode(claims)}`;
  return { authorization: `Bearer ${text}.${sign("sha256", Buffer.from(text), key).toString("base64url")}` };
}

const FORGED = {
  "no credentials": {},
  "user headers": NAMES_ANN,
  "invented cookies": { cookie: "__Host-console-proxy=ann; __Host-trilby=ann" },
  "a token with a wrong signature": tokenOfAnn(OTHER_KEY),
  "a token for another client": tokenOfAnn(PROVIDER_KEY, { aud: "other" }),
  "an expired token": tokenOfAnn(PROVIDER_KEY, { exp: 1 }),
};

/** Opens the Apps page through the proxy, and logs in at the provider. */
async function logIn(context, name) {
  // Use a separate page, which can navigate to the provider. Block the provider's external fonts.
  const page = await context.newPage();
  await page.route(/fonts/, (route) => route.abort());
  await page.goto(`${PROXY}/apps`);
  await page.locator("[name=login]").fill(name);
  await page.locator("[name=password]").fill("any");
  await page.getByRole("button", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Continue" }).click();
  await page.waitForURL(`${PROXY}/apps`);
  assert.equal(await page.locator(".person").innerText(), `oidc:${name}@example.com`);
  return page;
}

test("a user sees only the namespace of their group, gets live updates, and can log out", () =>
  onPage({}, async (_, context) => {
    await context.addInitScript(() => document.addEventListener("htmx:sse:after:message", () => { window.isLive = true; }));
    const page = await logIn(context, "ann");
    assert.deepEqual(await page.locator("tbody th").allInnerTexts(), ["cart"]);
    await page.waitForFunction(() => window.isLive);
    const status = async (path) => (await context.request.get(PROXY + path, { maxRedirects: 0 })).status();
    assert.equal(await status("/apps/shop/cart"), 200);
    assert.equal(await status("/apps/bank/ledger"), 404);
    await status("/oauth2/sign_out");
    assert.equal(await status("/apps/shop/cart"), 302);
  }));

test("a user without a RoleBinding sees no apps, even with the headers of another user", () =>
  onPage({}, async (_, context) => {
    const page = await logIn(context, "bob");
    assert.doesNotMatch(await page.content(), /cart|ledger/);
    const headers = { ...NAMES_ANN, ...tokenOfAnn(OTHER_KEY) };
    const response = await context.request.get(`${PROXY}/apps/shop/cart`, { headers });
    assert.equal(response.status(), 404);
  }));

test("the proxy sends anonymous and forged requests to the provider", () =>
  onPage({}, async (_, context) => {
    for (const [name, headers] of Object.entries(FORGED)) {
      const response = await context.request.get(`${PROXY}/apps`, { headers, maxRedirects: 0 });
      assert.equal(response.status(), 302, name);
      assert.ok(response.headers().location.startsWith(ISSUER), name);
    }
  }));

test("the console rejects anonymous and forged requests that bypass the proxy", () =>
  onPage({}, async (_, context) => {
    const status = async (headers) => (await context.request.get(`${LOGIN}/apps/shop/cart`, { headers })).status();
    assert.equal(await status(tokenOfAnn(PROVIDER_KEY)), 200);
    for (const [name, headers] of Object.entries(FORGED)) assert.equal(await status(headers), 401, name);
  }));
