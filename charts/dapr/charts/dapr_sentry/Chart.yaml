apiVersion: v2
name: dapr_sentry
description: The certificate authority for sidecars and control plane services
type: application
version: 1.18.2
appVersion: 1.18.2
