# The goals that `cargo xtask bench --goals` reports. Each limit bounds Trilby's result divided by
# Dapr's result from the same run. The limits allow for the noise of a shared host with two cores.
#
# `group` and `measure` name a row of the report. A row with a `label` also appears in the chart.
- {group: 1 replica, measure: workflows, min: 1.0, label: Workflows per second}
- {group: 1 replica, measure: 200 KiB workflows, min: 1.0, label: Workflows per second with inputs of 200 KiB}
- {group: 1 replica, measure: control plane CPU per workflow, max: 0.8, label: Control plane CPU per workflow}
- {group: 1 replica, measure: latency of a ten-step workflow, max: 1.05, label: Latency of a ten-step workflow}
- {group: 1 replica, measure: reminders, min: 1.0, label: Reminders per second}
- {group: 3 replicas, measure: workflows, min: 0.95, label: "Workflows per second, three replicas"}
- {group: trilby dev, measure: workflows, min: 1.1}
- {group: trilby dev, measure: control plane CPU per workflow, max: 0.5}

- group: sentry
  measure: 50 new sidecars, time until all have certificates
  max: 0.7
  label: Time until 50 new sidecars have certificates
# Without TCP_NODELAY on connections to the API server, this ratio is about 4.
- {group: sentry, measure: "certificates with a TokenReview, concurrency 1", min: 25}
- {group: sentry, measure: "Ed25519 certificates, concurrency 16, CPU per call", max: 0.7}
- {group: sentry, measure: "P-256 certificates, concurrency 16, CPU per call", max: 0.8}
- {group: sentry, measure: RSS when idle, max: 0.35, label: "Memory of sentry, idle"}

- {group: placement, measure: "500 sidecars: time from one join until all are unlocked", max: 0.4}
- {group: placement, measure: RSS when idle, max: 0.35}

- {group: injector, measure: "annotated pods, concurrency 16, CPU per call", max: 0.3}
- {group: injector, measure: RSS when idle, max: 0.35}

- {group: operator, measure: "500 Components listed, concurrency 16", min: 4}
- {group: operator, measure: RSS when idle, max: 0.37}

- {group: scheduler, measure: "jobs scheduled, concurrency 1, CPU per call", max: 1.3}
- {group: scheduler, measure: "jobs scheduled, concurrency 16, CPU per call", max: 1.0}
- {group: scheduler, measure: RSS when idle, max: 0.75, label: "Memory of the scheduler with etcd, idle"}
