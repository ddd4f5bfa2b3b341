apiVersion: v2
name: dapr_placement
description: Distributes the actor placement table to sidecars
type: application
version: 1.18.2
appVersion: 1.18.2
