apiVersion: v2
name: dapr_rbac
description: Service accounts and RBAC permissions of the control plane services
type: application
version: 1.18.2
appVersion: 1.18.2
