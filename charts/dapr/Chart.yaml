apiVersion: v2
# Do not change this name. The dapr CLI uses it to find and upgrade the release.
name: dapr
description: Trilby, a control plane for Dapr on Kubernetes that works with unmodified sidecars
type: application
# The chart version equals the image tag: the compatible Dapr runtime version plus a Trilby suffix.
# The dapr CLI reads the version from the operator's image and downloads the chart with that
# version, so the version must not exist in Dapr's chart repository.
version: 1.18.12-trilby.1
appVersion: 1.18.12-trilby.1
# The suffix admits versions such as 1.30.4-eks-1, which count as pre-releases.
kubeVersion: ">=1.30.0-0"
keywords: [dapr, trilby, sidecar, microservices]
dependencies:
  - {name: dapr_config, version: 1.18.2, repository: "file://charts/dapr_config"}
  - {name: dapr_operator, version: 1.18.2, repository: "file://charts/dapr_operator"}
  - {name: dapr_placement, version: 1.18.2, repository: "file://charts/dapr_placement"}
  - {name: dapr_rbac, version: 1.18.2, repository: "file://charts/dapr_rbac"}
  - {name: dapr_rollouts, version: 1.18.2, repository: "file://charts/dapr_rollouts"}
  - {name: dapr_scheduler, version: 1.18.2, repository: "file://charts/dapr_scheduler"}
  - {name: dapr_sentry, version: 1.18.2, repository: "file://charts/dapr_sentry"}
  - {name: dapr_shared, version: 1.18.2, repository: "file://charts/dapr_shared"}
  - {name: dapr_sidecar_injector, version: 1.18.2, repository: "file://charts/dapr_sidecar_injector"}
