# A second control plane, installed as a revision.
global: {revision: canary, ha: {enabled: true}}
dapr_rbac: {secretReader: {enabled: true}}
dapr_sentry: {rotation: {restarts: true}}
dapr_sidecar_injector: {shutdownDelaySeconds: 0}
