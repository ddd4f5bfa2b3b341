// A certified OIDC provider. Its login form accepts any password. Only `ann` is in the group `web`.
//
// Usage: node provider.js ISSUER PROXY
// The working directory must contain `tls.crt`, `tls.key` and `client-secret`. The provider writes
// its signing key to `signing.key`.
const { generateKeyPairSync } = require("node:crypto");
const { readFileSync, writeFileSync } = require("node:fs");
const { createServer } = require("node:https");
const { default: Provider } = require("oidc-provider");

const [issuer, proxy] = process.argv.slice(2);
const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
writeFileSync("signing.key", privateKey.export({ type: "pkcs8", format: "pem" }));

const claimsOf = (name) => ({
  sub: name,
  email: `${name}@example.com`,
  email_verified: true,
  groups: name === "ann" ? ["web"] : [],
});

const provider = new Provider(issuer, {
  clients: [{
    client_id: "console",
    client_secret: readFileSync("client-secret", "utf8"),
    redirect_uris: [`${proxy}/oauth2/callback`],
  }],
  jwks: { keys: [{ ...privateKey.export({ format: "jwk" }), kid: "key" }] },
  pkce: { required: () => true },
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  // The API server reads the claims from the ID token, and not from the UserInfo endpoint.
  conformIdTokenClaims: false,
  findAccount: (_, name) => ({ accountId: name, claims: () => claimsOf(name) }),
});
const tls = { cert: readFileSync("tls.crt"), key: readFileSync("tls.key") };
createServer(tls, provider.callback()).listen(new URL(issuer).port, "127.0.0.1");
