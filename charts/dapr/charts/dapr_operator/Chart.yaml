apiVersion: v2
name: dapr_operator
description: Serves Dapr resources to sidecars and manages the Dapr Services of apps
type: application
version: 1.18.2
appVersion: 1.18.2
