# A root CA, and the intermediate CA with which sentry signs.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: dapr-root
spec:
  isCA: true
  commonName: dapr-root
  secretName: dapr-root
  duration: 87600h
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: dapr-root
spec:
  ca: {secretName: dapr-root}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: dapr-issuer
spec:
  isCA: true
  commonName: dapr-issuer
  secretName: dapr-trust-bundle
  duration: 2160h
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  issuerRef: {name: dapr-root}
