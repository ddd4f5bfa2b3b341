# The suites of `cargo xtask qualify`, in the order in which they run. `suite.rs` describes the
# fields. Links are relative to docs/testing.

- name: checks
  section: core
  description: >-
    **Tests without pods**, for all features. The first count is for unit tests and tests of the
    running programs. The second is for the tests that need Helm, an API server or a browser.
  command: test --release --no-cluster
  has_sidecars: true
  tests: [., ":!docs/testing", ":!docs/benchmarks.*"]

- name: cluster
  section: core
  description: >-
    **Cluster tests** of all features, with real pods and sidecars
  command: test --release --only cluster
  has_sidecars: true
  tests: &cluster-tests [e2e/app, e2e/cluster, e2e/manifests, e2e/tests]

- name: migration
  section: core
  description: >-
    **[Migration](../guides/migrate.md)** from Dapr and back under load, with Helm and the Dapr CLI
  command: test --release --long --only migration
  has_sidecars: true
  tests: *cluster-tests

- name: long
  section: core
  description: >-
    **Long cluster tests**: an unresponsive API server, an outage of the injector, disaster recovery,
    scaling of the scheduler, sidecar rollouts and the loss of a node. The second count is for a
    cluster with two nodes.
  command: test --release --long --only long,two-node
  has_sidecars: true
  tests: *cluster-tests

- name: conformance
  section: core
  description: >-
    **[Dapr's integration suite](conformance.md)** for the control plane, actors, jobs and workflows.
    The count excludes the [expected failures](conformance.md#expected-failures).
  command: conformance
  has_sidecars: true
  uses: &core [operator, injector, sentry, placement, scheduler, etcd, charts/dapr]
  tests: &conformance [e2e/conformance, xtask/src/conformance, xtask/src/conformance.rs]

- name: dapr-e2e
  section: core
  description: >-
    **[Dapr's end-to-end suites](conformance.md#end-to-end-suites)** on a cluster
  command: conformance --e2e
  has_sidecars: true
  uses: [operator, injector, sentry, placement, scheduler, etcd, charts/dapr, shared-instances]
  tests: [e2e/cluster, xtask/src/conformance/e2e]

- name: compare
  section: core
  description: >-
    **Injection**: Trilby's and Dapr's injectors patch the same pods. Each difference must be
    [listed with a reason](../benchmarks.md#run-the-benchmarks). Most concern unusual numbers in
    annotations, or pluggable components. If a pod requests a native sidecar, Trilby also makes the app
    wait for daprd.
  command: compare
  uses: [injector, sentry, charts/dapr]
  tests: [e2e/bench]

- name: parity
  section: core
  description: >-
    **[Workflows, jobs and reminders](parity.md)** on both control planes. Trilby must not lose
    or repeat more than Dapr, or take over 1.25 times as long plus a second. The scenarios with a crash
    [allow more repeats](#known-problems).
  command: parity
  has_sidecars: true
  uses: &testbed [sentry, placement, scheduler, etcd]
  tests: &parity [e2e/parity, e2e/testbed]

- name: parity-pods
  section: core
  description: >-
    **[The life cycle of pods](parity.md#pods)** on both control planes: shutdown, failed probes, Jobs
    and changed Components. Trilby must not do worse than Dapr.
  command: parity --pods
  has_sidecars: true
  uses: *core
  tests: *cluster-tests

- name: large-cluster
  section: core
  description: >-
    **[A large cluster](parity.md#large-cluster)** with 20,000 pods and 2,000 simulated sidecars, on
    both control planes. The suite runs at that full size and at a smaller one.
  command: parity --large-cluster
  uses: *core
  tests: [e2e/bench, e2e/testbed]

- name: faults
  section: core
  description: >-
    **[Faults](fault-testing.md)**: crashes, freezes, partitions and a full disk, one at a time, with
    three replicas each of the scheduler and placement. No job may be lost, and no actor may be active
    twice. A job may be repeated only because of a fault, and at most twice.
  command: chaos --once
  has_sidecars: true
  uses: *testbed
  tests: &chaos [e2e/chaos, e2e/testbed]

- name: fuzz
  section: core
  description: >-
    **[Fuzzing](fuzzing.md)** of the code that reads untrusted input, for a minute per target
  command: fuzz --seconds 60
  tests: [e2e/fuzz]

- name: bench
  section: core
  description: >-
    **[Benchmarks](../benchmarks.md)** of speed and memory. Most limits require Trilby to be better than
    Dapr by a fixed factor.
  command: bench --check
  has_sidecars: true
  uses: [operator, injector, sentry, placement, scheduler, etcd, charts/dapr, trilby]
  tests: [e2e/app, e2e/bench]
  images: {.cache/bench/benchmarks.svg: docs/benchmarks.svg}

- name: scale
  section: core
  description: >-
    **[Restarts with 100,000 jobs](scale.md)** on both control planes. The gap is the time between two
    runs of a job that is due every second. The linked page also has the results of a backup, a restore
    and a rebuild from one surviving replica, which are alpha.
  command: bench scale --jobs 100000
  has_sidecars: true
  uses: [sentry, placement, scheduler, etcd, trilby]
  tests: [e2e/bench, e2e/testbed]

- name: rehearsal
  section: core
  description: >-
    **Release rehearsal**: publish and sign a release in a local registry, with interruptions. Then
    install it, and check that the containers run the signed images.
  command: rehearse
  has_sidecars: true
  tests: [packaging, xtask/src/rehearsal, xtask/src/rehearsal.rs]

- name: soak
  section: core
  description: >-
    **[Soak test](#soak-test)**: a sample app under load for two hours, while pods and the API server
    restart, Components change and certificates are renewed
  command: soak
  has_sidecars: true
  uses: *core
  tests: [e2e/cluster, e2e/shop, e2e/soak, e2e/tests/src]
  images: {target/soak/plots.svg: docs/testing/soak.svg}

- name: conformance-postgres
  section: options
  description: >-
    **Jobs in PostgreSQL**: the cases of [Dapr's integration suite](conformance.md#with-postgresql) that
    use a scheduler
  command: conformance --postgres
  has_sidecars: true
  uses: *core
  tests: *conformance

- name: parity-postgres
  section: options
  description: >-
    **Jobs in PostgreSQL**: [the comparison with Dapr](parity.md#with-postgresql)
  command: parity --postgres
  has_sidecars: true
  uses: &postgres [sentry, placement, scheduler]
  tests: *parity

- name: faults-postgres
  section: options
  description: >-
    **Jobs in PostgreSQL**: [each kind of fault](fault-testing.md#with-postgresql), including
    failovers of the database
  command: chaos --postgres --once --output target/chaos-postgres
  has_sidecars: true
  uses: *postgres
  tests: *chaos

- name: recovery-postgres
  section: options
  description: >-
    **Jobs in PostgreSQL**: [point-in-time recovery](postgresql.md) of running workflows
  command: bench recovery
  has_sidecars: true
  uses: *postgres
  tests: [e2e/app, e2e/bench]

- name: patroni
  section: options
  description: >-
    **Jobs in PostgreSQL**: a switchover and a failover of [Patroni](ecosystem.md#patroni)
  command: ecosystem patroni
  has_sidecars: true
  uses: *postgres
  tests: *parity

- name: postgres-versions
  section: options
  description: >-
    **Jobs in PostgreSQL**: [the oldest and the newest supported
    version](ecosystem.md#versions-of-postgresql)
  command: ecosystem postgresql
  has_sidecars: true
  uses: [sentry, placement, scheduler, etcd, trilby]
  tests: [lib/testing/postgres, scheduler]

- name: hostile-tenant
  section: options
  description: >-
    **Tenant limits**: [two namespaces attack the
    scheduler](fault-testing.md#the-hostile-tenant-run) for ten minutes. The jobs of a third namespace
    must not be lost, repeated or more than 2 seconds late.
  command: chaos --hostile-tenant --output target/hostile-tenant
  has_sidecars: true
  uses: *testbed
  tests: *chaos

- name: shop
  section: ecosystem
  description: >-
    **[A sample shop](ecosystem.md#the-shop)** with the Python, JavaScript and Java SDKs. The console, the
    alerts and `trilby check` must report its state correctly.
  command: ecosystem shop
  has_sidecars: true
  tests: [e2e/cluster, e2e/shop, e2e/tests]

- name: helm
  section: ecosystem
  description: >-
    **[Helm](../guides/subchart.md)** 3 and 4, with Trilby as a subchart
  command: ecosystem helm
  has_sidecars: true
  tests: *cluster-tests

- name: prometheus
  section: ecosystem
  description: >-
    **[Prometheus](../guides/monitoring.md)** with the chart's dashboards and alerts
  command: ecosystem prometheus
  has_sidecars: true
  tests: *cluster-tests

- name: cert-manager
  section: ecosystem
  description: >-
    **[cert-manager](../guides/cert-manager.md)** issues and renews sentry's CA
  command: ecosystem cert-manager
  has_sidecars: true
  tests: *cluster-tests

- name: gitops
  section: ecosystem
  description: >-
    **[The health checks](../guides/gitops.md#health)** for Flux and Argo CD, run with their libraries
    instead of the programs
  command: ecosystem gitops
  has_sidecars: true
  tests: *cluster-tests

- name: keda
  section: ecosystem
  description: >-
    **[KEDA](../guides/keda.md)** scales apps and shared instances
  command: ecosystem keda
  has_sidecars: true
  tests: *cluster-tests

- name: knative
  section: ecosystem
  description: >-
    **[Knative Serving](../guides/knative.md)** with sidecars and shared instances
  command: ecosystem knative
  has_sidecars: true
  tests: *cluster-tests

- name: gateway
  section: ecosystem
  description: >-
    **[Traefik](../guides/hosted-api.md)** as the Gateway for API keys, with three SDKs. During the
    outages, the broker delivers unacknowledged events again.
  command: ecosystem gateway
  has_sidecars: true
  tests: [e2e/cluster, e2e/sdks, e2e/tests]

- name: oauth2-proxy
  section: ecosystem
  description: >-
    **[oauth2-proxy](../guides/console.md)** for single sign-on to the console
  command: ecosystem oauth2-proxy
  tests: [cli/console/tests]

- name: consul
  section: ecosystem
  description: >-
    **[Consul](../guides/consul.md)** with three self-hosted servers
  command: ecosystem consul
  has_sidecars: true
  tests: *cluster-tests
