apiVersion: v2
# Do not change this name. `dapr init -k` installs the chart with this name, and `dapr dashboard -k`
# looks for pods with this name.
name: dapr-dashboard
description: The Trilby web console, a replacement for the Dapr dashboard
type: application
# The version has no pre-release suffix, because `dapr init -k` skips pre-releases when it picks the
# newest chart.
version: 1.0.0
# Default tag of the console image.
appVersion: 1.18.12-trilby.1
# The suffix admits versions such as 1.30.4-eks-1, which count as pre-releases.
kubeVersion: ">=1.30.0-0"
keywords: [dapr, trilby, dashboard]
