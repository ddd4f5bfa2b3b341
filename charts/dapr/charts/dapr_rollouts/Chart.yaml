apiVersion: v2
name: dapr_rollouts
description: Moves workloads to a new sidecar image, with a canary and automatic rollback
type: application
version: 1.18.2
appVersion: 1.18.2
