apiVersion: v2
name: dapr_shared
description: Runs daprd instances that all pods of an app share
type: application
version: 1.18.2
appVersion: 1.18.2
