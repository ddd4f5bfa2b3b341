const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { mkdtempSync, rmSync, writeFileSync } = require("node:fs");
const { connect, createServer } = require("node:net");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const test = require("node:test");
const { address, follow, onEachPage, onPage, violations } = require("./browser.js");

// The proxy strips the first prefix. It forwards the second one, which the console strips.
const [STRIPPED, KEPT] = ["/stripped/", "/tools/dapr/"];
let nginx;
let folder;
let origin;

test.before(async () => {
  const port = await new Promise((resolve) => {
    const server = createServer().listen(0, "127.0.0.1", () => {
      const { port } = server.address();
      server.close(() => resolve(port));
    });
  });
  folder = mkdtempSync(join(tmpdir(), "nginx-"));
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  writeFileSync(join(folder, "nginx.conf"), `
    daemon off; master_process off; pid ${folder}/pid; error_log stderr;
    events {}
    http {
      access_log off;
      ${temporary.map((name) => `${name}_temp_path ${folder};`).join(" ")}
      server {
        listen 127.0.0.1:${port} ssl;
        ssl_certificate ${process.cwd()}/tls.crt; ssl_certificate_key ${process.cwd()}/tls.key;
        location ${STRIPPED} { proxy_pass ${address}; }
        location ${KEPT} { proxy_pass ${process.env.LOGIN}; }
      }
    }`);
  nginx = spawn("nginx", ["-p", folder, "-c", "nginx.conf"], { stdio: "inherit" });
  origin = `https://127.0.0.1:${port}`;
  const isListening = () => new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => resolve(socket.destroy()));
    socket.on("error", () => resolve(false));
  });
  while (!(await isListening())) assert.equal(nginx.exitCode, null, "nginx exited");
});
test.after(() => {
  nginx.kill();
  rmSync(folder, { recursive: true });
});

test("all links keep the path prefix of the proxy", () =>
  onPage({}, async (page) => {
    const pages = await onEachPage(page, origin + STRIPPED, (path) => assert.ok(path.startsWith(STRIPPED), path));
    assert.ok(pages >= 15, `only ${pages} pages`);
  }));

test("forms and updates work through a proxy", () =>
  onPage({}, async (page) => {
    const logs = `${origin}${STRIPPED}apps/web/front/logs`;
    await page.goto(logs);
    await page.getByLabel("Search").fill("front-5d4c8-1");
    await follow(page, "button", "Filter");
    assert.ok(page.url().startsWith(`${logs}?`), page.url());
    const line = await page.locator("tbody tr").first().innerText();
    await page.waitForFunction((line) => document.querySelector("tbody tr").innerText !== line, line);
  }));

test("a user who logs in through an ingress sees only their namespace, and can log out", () =>
  onPage({}, async (page) => {
    await page.goto(`${origin}${KEPT}apps`);
    assert.deepEqual(await violations(page), []);
    await page.getByLabel("Token").fill("token of a user in web");
    await page.getByRole("button", { name: "Log in" }).click();
    await page.locator(".person", { hasText: "ann" }).waitFor();
    const pages = await onEachPage(page, origin + KEPT, async (path) => {
      assert.ok(path.startsWith(KEPT), path);
      assert.doesNotMatch(await page.content(), /bank|orders\/|payments/);
    });
    assert.ok(pages >= 12, `only ${pages} pages`);
    await page.getByRole("button", { name: "Log out" }).click();
    await page.getByLabel("Token").waitFor();
  }));
