// A certified OIDC provider on a different site than the console. Its login form accepts any
// password.
const { once } = require("node:events");
const { readFileSync } = require("node:fs");
const { createServer } = require("node:https");

/** Starts the provider and stops it when the test ends. */
async function startProvider(test, redirect) {
  const { default: Provider } = await import("oidc-provider");
  const provider = new Provider("https://localhost:8444", {
    clients: [{ client_id: "console", client_secret: "a+secret:%", redirect_uris: [redirect] }],
    pkce: { required: () => true },
  });
  const [cert, key] = [process.env.CERTIFICATE, process.env.KEY].map((path) => readFileSync(path));
  const server = createServer({ cert, key }, provider.callback());
  test.after(() => server.close().closeAllConnections());
  await once(server.listen(8444, "127.0.0.1"), "listening");
}

module.exports = { startProvider };
