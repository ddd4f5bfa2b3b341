apiVersion: v2
name: dapr_config
description: The default Configuration (daprsystem) of the control plane
type: application
version: 1.18.2
appVersion: 1.18.2
