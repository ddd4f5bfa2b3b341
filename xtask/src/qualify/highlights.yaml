# The figures of the regions `highlights NAME`. `highlights.rs` describes the fields.

- regions: [readme]
  label: "MiB for 1 / 6 / 30 pods: a shared Deployment, against sidecars"
  suite: models
  table: figures
  row: Shared Deployment
  control: {row: Sidecars, column: "Memory, MiB"}

- regions: [readme, large-cluster]
  label: Peak memory with 2,000 simulated sidecars
  suite: large-cluster
  table: full
  row: "Peak memory: total"

- regions: [readme, services]
  label: Time until 50 new sidecars have certificates
  suite: bench
  table: sentry
  row: "50 new sidecars, time until all have certificates"

- regions: [readme]
  label: Workflows on two cores
  suite: bench
  table: 3 replicas
  row: "Workflows"

- regions: [services]
  label: Idle memory of sentry
  suite: bench
  table: sentry
  row: "RSS when idle"

- regions: [services]
  label: Idle memory of the injector
  suite: bench
  table: injector
  row: "RSS when idle"

- regions: [services]
  label: Idle memory of the operator
  suite: bench
  table: operator
  row: "RSS when idle"

- regions: [services]
  label: Idle memory of placement
  suite: bench
  table: placement
  row: "RSS when idle"

- regions: [services]
  label: Idle memory of a scheduler and its etcd
  suite: bench
  table: scheduler
  row: "RSS when idle"

- regions: [services]
  label: Memory of a scheduler with 100,000 jobs
  suite: bench
  table: scheduler
  row: "RSS with 100,000 jobs"

- regions: [services]
  label: Injected pods
  suite: bench
  table: injector
  row: "Annotated pods, concurrency 16"

- regions: [services]
  label: Lists of 500 Components
  suite: bench
  table: operator
  row: "500 Components listed, concurrency 16"

- regions: [services]
  label: Pause of 2,000 actor hosts when one joins
  suite: bench
  table: placement
  row: "2000 sidecars, TLS: time from one join until all are unlocked"

- regions: [services]
  label: Scheduled jobs
  suite: bench
  table: scheduler
  row: "Jobs scheduled, concurrency 16"

- regions: [services]
  label: Longest outage after one of three schedulers is killed
  suite: bench
  table: scheduler
  row: "Kill -9 of one of 3 replicas, longest outage on another replica"

- regions: [large-cluster]
  label: Time to start all sidecars
  suite: large-cluster
  table: full
  row: "Install: time to start all sidecars"

- regions: [large-cluster]
  label: Time until all sidecars have their Components after an operator restart
  suite: large-cluster
  table: full
  row: "Operator restart: all sidecars have their Components"

- regions: [large-cluster]
  label: Requests to the API server during an operator restart
  suite: large-cluster
  table: full
  row: "Operator restart: requests"

- regions: [large-cluster]
  label: Requests to the API server when idle
  suite: large-cluster
  table: full
  row: "Idle: requests"

- regions: [large-cluster]
  label: Time until each app has a changed Configuration in one replica
  suite: large-cluster
  table: full
  row: "Burst: the last app has its change"

- regions: [large-cluster]
  label: Time until each app has that change in both replicas
  suite: large-cluster
  table: full
  row: "Burst: the last replica has its change"
