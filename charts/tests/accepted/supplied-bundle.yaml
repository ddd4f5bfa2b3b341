# Dummy certificates passed as values, cert-manager's file names, and JWT and OIDC enabled.
global:
  issuerFilenames: {ca: ca.crt, cert: tls.crt, key: tls.key}
dapr_sentry:
  tls:
    root: {certPEM: "-----BEGIN CERTIFICATE-----\nroot\n-----END CERTIFICATE-----\n"}
    issuer:
      certPEM: "-----BEGIN CERTIFICATE-----\nissuer\n-----END CERTIFICATE-----\n"
      keyPEM: "-----BEGIN PRIVATE KEY-----\nkey\n-----END PRIVATE KEY-----\n"
  jwt: {enabled: true, keyFilename: /keys/jwt.key, jwksFilename: /keys/jwks.json, issuer: https://issuer.example, signingAlgorithm: RS256, keyID: one}
  oidc:
    enabled: true
    server: {port: 8443}
    jwksURI: https://issuer.example/keys
    pathPrefix: /v1
    allowedHosts: [issuer.example, other.example]
    tls: {enabled: false}
  extraArgs: [--jwt-ttl=48h]
