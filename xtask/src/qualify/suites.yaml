# The suites of `cargo xtask qualify`, in the order in which they run. `suite.rs` describes the
# fields. Links are relative to docs/testing.

- name: checks
  tier: blocking
  description: "Unit, process, chart and browser tests of all features"
  command: test --release --extended --no-cluster

- name: cluster
  tier: blocking
  description: "All features, with real pods"
  command: test --release --extended --only cluster

- name: conformance
  tier: blocking
  description: "[Dapr's integration suite](method.md#daprs-suites)"
  command: conformance

- name: dapr-e2e
  tier: blocking
  description: "[Dapr's end-to-end suites](method.md#daprs-suites)"
  command: conformance --e2e

- name: compare
  tier: blocking
  description: "[The patches](method.md#parity-with-dapr) of both injectors for the same pods"
  command: compare

- name: parity
  tier: blocking
  description: "[Workflows, jobs and reminders](method.md#parity-with-dapr) on both control planes"
  command: parity

- name: parity-pods
  tier: blocking
  description: "[The life cycle of pods](method.md#parity-with-dapr) on both control planes"
  command: parity --pods

- name: faults
  tier: blocking
  description: "[Crashes, freezes, partitions and bad disks](method.md#faults)"
  command: chaos --once

- name: migration
  tier: blocking
  description: "[Migrations](method.md#migrations) from Dapr and back, under load"
  command: test --release --long --only migration

- name: upgrade
  tier: blocking
  description: "[An upgrade](method.md#upgrades) from the previous release, under load"
  command: upgrade

- name: rehearsal
  tier: blocking
  description: "An interrupted release to a local registry, and its installation"
  command: rehearse

- name: long
  description: "Outages, disaster recovery, scaling, sidecar rollouts and the loss of a node"
  command: test --release --long --only long,two-node

- name: dapr-e2e-deployment
  description: "Dapr's end-to-end suites on a shared Deployment with two replicas"
  command: conformance --e2e --model two-replicas

- name: dapr-e2e-daemonset
  description: "Dapr's end-to-end suites on a shared DaemonSet"
  command: conformance --e2e --model daemonset

- name: three-nodes
  description: "The shop, while each of [three nodes](method.md#environments) is cut off, killed and drained"
  command: environments three-nodes

- name: network-policies
  description: "The cluster tests with [enforced NetworkPolicies](method.md#environments)"
  command: environments network-policies

- name: oldest-kubernetes
  description: "The cluster tests on Kubernetes 1.30"
  command: environments oldest-kubernetes

- name: newest-kubernetes
  description: "The cluster tests on Kubernetes 1.37"
  command: environments newest-kubernetes

- name: arm64
  description: "The [arm64 images](method.md#environments) under emulation"
  command: environments arm64

- name: soak
  description: "[Two hours](method.md#soak-test) of load while the cluster changes"
  command: soak

- name: fuzz
  description: "[Fuzzing](method.md#fuzzing), for a minute per target"
  command: fuzz --seconds 60

- name: bench
  description: "[Speed and memory](../benchmarks.md), next to Dapr"
  command: bench --goals
  images: {.cache/bench/benchmarks.svg: docs/benchmarks.svg}

- name: delays
  description: "[Workflows and reminders](../benchmarks.md#with-network-and-disk-delays) with the delays of a real cluster"
  command: bench delays

- name: models
  description: "[Memory and latency](../benchmarks.md#deployment-models) of the deployment models"
  command: bench models
  images: {target/models/plots.svg: docs/models.svg}

- name: operations
  description: "[Installations, changes of model and cold starts](../timings.md#installation-changes-of-model-and-cold-starts), each next to a control"
  command: bench operations

- name: calls
  description: "[The cost of a call](../benchmarks.md#calls-through-a-shared-instance) through a shared instance"
  command: bench models --calls

- name: large-cluster
  description: "[20,000 pods](../benchmarks.md#a-large-cluster) on both control planes"
  command: parity --large-cluster

- name: cli
  description: "[`trilby check` and the console](../timings.md#the-cli-and-the-console) with up to 21,000 pods"
  command: bench cli

- name: scale
  description: "[Restarts with 100,000 jobs](method.md#a-large-job-store) on both control planes"
  command: bench scale --jobs 100000

- name: conformance-postgres
  description: "The scheduler's cases of Dapr's integration suite, with [PostgreSQL](method.md#postgresql)"
  command: conformance --postgres

- name: parity-postgres
  description: "The `parity` suite with PostgreSQL"
  command: parity --postgres

- name: faults-postgres
  description: "Faults and failovers of PostgreSQL"
  command: chaos --postgres --once --output target/chaos-postgres

- name: recovery-postgres
  description: "Point-in-time recovery of running workflows"
  command: bench recovery

- name: patroni
  description: "A switchover and a failover of Patroni"
  command: ecosystem patroni

- name: postgres-versions
  description: "The oldest and the newest supported PostgreSQL"
  command: ecosystem postgresql

- name: hostile-tenant
  description: "[Two namespaces attack the scheduler](method.md#hostile-tenants), which has tenant limits"
  command: chaos --hostile-tenant --output target/hostile-tenant

- name: shop
  description: "[The shop](method.md#the-shop) through a sidecar rollout and all changes of its model"
  command: ecosystem shop

- name: kafka
  description: "The shop on Kafka"
  command: ecosystem kafka

- name: helm
  description: "Helm 3 and 4, with Trilby as a subchart"
  command: ecosystem helm

- name: prometheus
  description: "Prometheus with the chart's dashboards and alerts"
  command: ecosystem prometheus

- name: cert-manager
  description: "cert-manager as the issuer of sentry's CA"
  command: ecosystem cert-manager

- name: gitops
  description: "The health checks for Flux and Argo CD"
  command: ecosystem gitops

- name: keda
  description: "KEDA with apps and shared instances"
  command: ecosystem keda

- name: knative
  description: "Knative Serving with sidecars and shared instances"
  command: ecosystem knative

- name: functions
  description: "OpenFunction functions in three languages, also on Knative"
  command: ecosystem functions

- name: gateway
  description: "Traefik as the Gateway for API keys, with three SDKs"
  command: ecosystem gateway

- name: oauth2-proxy
  description: "Single sign-on to the console"
  command: ecosystem oauth2-proxy

- name: systemd
  description: "Three servers and two app hosts from the Debian packages, each cut off and killed"
  command: ecosystem systemd

- name: consul
  description: "Consul with three self-hosted servers"
  command: ecosystem consul
