# Unit tests for the chart's alerts, in the format of `promtool test rules`. alerts.rs renders the
# rules into rules.json. It keeps only the `summary` annotation, which is the only templated one.
rule_files: [rules.json]
evaluation_interval: 1m
tests:
  - name: services fail or lose their pods, and one replica is enough
    interval: 1m
    input_series:
      - series: 'up{namespace="dapr-system", app="dapr-operator", pod="a"}'
        values: 1x10 0x10
      - series: 'up{namespace="dapr-system", app="dapr-sentry", pod="a"}'
        values: 1x10 stale
      - series: 'up{namespace="dapr-system", app="dapr-sidecar-injector", pod="a"}'
        values: 1x10 0x10
      - series: 'up{namespace="dapr-system", app="dapr-placement-server", pod="a"}'
        values: 1x10 stale
      - series: 'up{namespace="dapr-system", app="dapr-scheduler-server", pod="a"}'
        values: 1x10 0x10
      - series: 'up{namespace="dapr-system", app="dapr-shared-instances", pod="a"}'
        values: 1x10 stale
      - series: 'up{namespace="dapr-system", app="dapr-sidecar-rollouts", pod="a"}'
        values: 1x10 0x10
      - series: 'up{namespace="dapr-system", app="dapr-sentry", pod="b"}'
        values: 0x20
      - series: 'up{namespace="shop", app="dapr-sentry"}'
        values: 1x20
    alert_rule_test:
      - {alertname: DaprServiceDown, eval_time: 13m, exp_alerts: []}
      - alertname: DaprServiceDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: dapr-system, app: dapr-operator}
            exp_annotations: {summary: "No replica of dapr-operator is reachable"}
          - exp_labels: {severity: critical, namespace: dapr-system, app: dapr-sentry}
            exp_annotations: {summary: "No replica of dapr-sentry is reachable"}
          - exp_labels: {severity: critical, namespace: dapr-system, app: dapr-sidecar-injector}
            exp_annotations: {summary: "No replica of dapr-sidecar-injector is reachable"}
          - exp_labels: {severity: critical, namespace: dapr-system, app: dapr-placement-server}
            exp_annotations: {summary: "No replica of dapr-placement-server is reachable"}
          - exp_labels: {severity: critical, namespace: dapr-system, app: dapr-scheduler-server}
            exp_annotations: {summary: "No replica of dapr-scheduler-server is reachable"}
          - exp_labels: {severity: critical, namespace: dapr-system, app: dapr-shared-instances}
            exp_annotations: {summary: "No replica of dapr-shared-instances is reachable"}
          - exp_labels: {severity: critical, namespace: dapr-system, app: dapr-sidecar-rollouts}
            exp_annotations: {summary: "No replica of dapr-sidecar-rollouts is reachable"}

  - name: a Service is updated ten times a minute
    interval: 1m
    input_series:
      - series: 'dapr_operator_service_updated_total{app_id="cart"}'
        values: 0+1x20 30+10x30
    alert_rule_test:
      - {alertname: DaprServiceUpdatedRepeatedly, eval_time: 20m, exp_alerts: []}
      - alertname: DaprServiceUpdatedRepeatedly
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, app_id: cart}
            exp_annotations: {summary: "The Dapr Service of app cart is being updated repeatedly"}

  - name: placement loses its leader, and then its pods
    interval: 1m
    input_series:
      - series: 'dapr_placement_leader_status{pod="a"}'
        values: 1x5 0x5 stale
      - series: 'dapr_placement_leader_status{pod="b"}'
        values: 0x11 stale
    alert_rule_test:
      - {alertname: DaprPlacementHasNoLeader, eval_time: 5m, exp_alerts: []}
      - alertname: DaprPlacementHasNoLeader
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "Dapr placement has no leader"}
      - alertname: DaprPlacementHasNoLeader
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "Dapr placement has no leader"}

  - name: a placement table grows beyond 3 MiB
    interval: 1m
    input_series:
      - series: 'dapr_placement_table_size_bytes{host_namespace="shop"}'
        values: 3000000x15 3200000x15
    alert_rule_test:
      - {alertname: DaprPlacementTableNearLimit, eval_time: 15m, exp_alerts: []}
      - alertname: DaprPlacementTableNearLimit
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, host_namespace: shop}
            exp_annotations: {summary: "The placement table of namespace shop is near its size limit"}

  - name: a rollout halts
    interval: 1m
    input_series:
      - series: 'trilby_rollout_halted{namespace="dapr-system"}'
        values: 0x5 1x5
    alert_rule_test:
      - {alertname: DaprSidecarRolloutHalted, eval_time: 5m, exp_alerts: []}
      - alertname: DaprSidecarRolloutHalted
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dapr-system}
            exp_annotations: {summary: "The rollout of Dapr sidecars has halted"}

  - name: a rollout waits for half a day, and is then paused while root certificates expire
    interval: 1m
    input_series:
      - series: 'trilby_rollout_unfinished{namespace="dapr-system"}'
        values: 1x730 0x70
      - series: 'trilby_rollout_expiring_workloads{namespace="dapr-system"}'
        values: 0x730 3x70
    alert_rule_test:
      - {alertname: DaprSidecarRolloutNotFinishing, eval_time: 11h, exp_alerts: []}
      - alertname: DaprSidecarRolloutNotFinishing
        eval_time: 725m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dapr-system}
            exp_annotations: {summary: "The rollout of Dapr sidecars has not finished within 12 hours"}
      - {alertname: DaprSidecarRolloutBlocksRenewal, eval_time: 760m, exp_alerts: []}
      - alertname: DaprSidecarRolloutBlocksRenewal
        eval_time: 800m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: dapr-system}
            exp_annotations: {summary: "The sidecar rollout lets the root certificates of 3 workloads expire"}

  - name: one of three scheduler replicas fails, and then a second one
    interval: 1m
    input_series:
      - series: 'etcd_server_has_leader{instance="a"}'
        values: 1x11
      - series: 'dapr_scheduler_sidecars_connected{instance="a"}'
        values: 3x11
      - series: 'etcd_server_has_leader{instance="b"}'
        values: 1x5 0x5
      - series: 'dapr_scheduler_sidecars_connected{instance="b"}'
        values: 3x11
      - series: 'etcd_server_has_leader{instance="c"}'
        values: 0x11
      - series: 'dapr_scheduler_sidecars_connected{instance="c"}'
        values: 3x11
      - series: 'etcd_server_has_leader{instance="another-etcd"}'
        values: 1x11
    alert_rule_test:
      - {alertname: DaprSchedulerHasNoQuorum, eval_time: 5m, exp_alerts: []}
      - alertname: DaprSchedulerHasNoQuorum
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "The Dapr scheduler has no quorum and cannot deliver jobs"}

  - name: the standby loses the database, and then the leader does
    interval: 1m
    input_series:
      - series: 'trilby_scheduler_database_available{namespace="dapr-system", app="dapr-scheduler-server", pod="a"}'
        values: 1x10 0x5
      - series: 'trilby_scheduler_leader{namespace="dapr-system", app="dapr-scheduler-server", pod="a"}'
        values: 1x10 0x5
      - series: 'trilby_scheduler_database_available{namespace="dapr-system", app="dapr-scheduler-server", pod="b"}'
        values: 1x5 0x10
      - series: 'trilby_scheduler_leader{namespace="dapr-system", app="dapr-scheduler-server", pod="b"}'
        values: 0x16
      - series: 'trilby_scheduler_leader{namespace="other", app="dapr-scheduler-server", pod="a"}'
        values: 1x16
    alert_rule_test:
      - {alertname: DaprSchedulerDatabaseUnavailable, eval_time: 5m, exp_alerts: []}
      - alertname: DaprSchedulerDatabaseUnavailable
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dapr-system, pod: b}
            exp_annotations: {summary: "b cannot use its PostgreSQL database"}
      - {alertname: DaprSchedulerHasNoLeader, eval_time: 10m, exp_alerts: []}
      - alertname: DaprSchedulerHasNoLeader
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: dapr-system}
            exp_annotations: {summary: "The Dapr scheduler has no leader and cannot deliver jobs"}

  - name: one failover and a brief lock, and then the leader flaps while a lock lasts
    interval: 1m
    input_series:
      - series: 'trilby_scheduler_terms_total{namespace="dapr-system", app="dapr-scheduler-server", pod="a"}'
        values: 1x5 2x15 3+1x20
      - series: 'trilby_scheduler_database_rejections_total{namespace="dapr-system", app="dapr-scheduler-server", pod="a"}'
        values: 0x5 9x15 20+60x20
    alert_rule_test:
      - {alertname: DaprSchedulerLeaderFlapping, eval_time: 12m, exp_alerts: []}
      - {alertname: DaprSchedulerStatementsRejected, eval_time: 18m, exp_alerts: []}
      - alertname: DaprSchedulerLeaderFlapping
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dapr-system}
            exp_annotations: {summary: "The Dapr scheduler keeps electing a leader"}
      - alertname: DaprSchedulerStatementsRejected
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dapr-system}
            exp_annotations: {summary: "PostgreSQL keeps rejecting statements of the Dapr scheduler"}

  - name: jobs become undeliverable
    interval: 1m
    input_series:
      - series: 'trilby_scheduler_jobs{job_namespace="shop", target="cart", state="scheduled"}'
        values: 9x31
      - series: 'trilby_scheduler_jobs{job_namespace="shop", target="cart", state="undeliverable"}'
        values: 0x15 2x15
    alert_rule_test:
      - {alertname: DaprJobsNotDelivered, eval_time: 15m, exp_alerts: []}
      - alertname: DaprJobsNotDelivered
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job_namespace: shop, target: cart}
            exp_annotations: {summary: "2 jobs or reminders of shop/cart are not being delivered"}

  - name: one store nears the limit of the 16 GiB volume, and another nears 80% of its quota
    interval: 1m
    input_series:
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{namespace="dapr-system", app="dapr-scheduler-server", pod="a"}'
        values: 10600000000x15 11650098791x15
      - series: 'etcd_server_quota_backend_bytes{namespace="dapr-system", app="dapr-scheduler-server", pod="a"}'
        values: 9.2e18x31
      - series: 'etcd_mvcc_db_total_size_in_use_in_bytes{namespace="dapr-system", app="dapr-scheduler-server", pod="b"}'
        values: 630x15 720x15
      - series: 'etcd_server_quota_backend_bytes{namespace="dapr-system", app="dapr-scheduler-server", pod="b"}'
        values: 50332648x31 # 1,000 bytes and 48 MiB of headroom
    alert_rule_test:
      - {alertname: DaprSchedulerStoreFilling, eval_time: 15m, exp_alerts: []}
      - alertname: DaprSchedulerStoreFilling
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dapr-system, pod: a}
            exp_annotations: {summary: "The job store of a is at 87.5% of its limit"}
          - exp_labels: {severity: warning, namespace: dapr-system, pod: b}
            exp_annotations: {summary: "The job store of b is at 90% of its limit"}

  - name: the jobs of a namespace near its quota
    interval: 1m
    input_series:
      - series: 'trilby_scheduler_namespace_used_bytes{namespace="dapr-system", app="dapr-scheduler-server", job_namespace="shop"}'
        values: 790x15 900x15
      - series: 'trilby_scheduler_namespace_quota_bytes{namespace="dapr-system", app="dapr-scheduler-server"}'
        values: 1000x31
    alert_rule_test:
      - {alertname: DaprNamespaceJobsNearQuota, eval_time: 15m, exp_alerts: []}
      - alertname: DaprNamespaceJobsNearQuota
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job_namespace: shop}
            exp_annotations: {summary: "The jobs of namespace shop take 90% of its quota"}

  - name: the CA has seven days and ten minutes left
    interval: 1m
    input_series:
      - series: 'trilby_sentry_chain_expiry_timestamp'
        values: 605400x20
    alert_rule_test:
      - {alertname: DaprCaExpiring, eval_time: 9m, exp_alerts: []}
      - alertname: DaprCaExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "The Dapr CA expires within 7 days"}

  - name: trust anchors have less than seven days left
    interval: 1m
    input_series:
      - series: 'trilby_sentry_sidecars_with_expiring_trust_anchors{within="Within30Days"}'
        values: 4x21
      - series: 'trilby_sentry_sidecars_with_expiring_trust_anchors{within="Within7Days"}'
        values: 0x10 4x10
    alert_rule_test:
      - {alertname: DaprSidecarTrustAnchorsExpiring, eval_time: 10m, exp_alerts: []}
      - alertname: DaprSidecarTrustAnchorsExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, within: Within7Days}
            exp_annotations: {summary: "4 sidecars trust only expiring or expired root certificates (Within7Days)"}

  - name: signing fails once, and later continuously
    interval: 1m
    input_series:
      - series: 'dapr_sentry_cert_sign_failure_total{reason="sign"}'
        values: 0 1x19 2+1x20
    alert_rule_test:
      - {alertname: DaprSigningFailing, eval_time: 12m, exp_alerts: []}
      - alertname: DaprSigningFailing
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, reason: sign}
            exp_annotations: {summary: "Sentry is failing to issue certificates (sign)"}

  - name: the injector rejects pods
    interval: 1m
    input_series:
      - series: 'dapr_injector_sidecar_injection_failed_total{app_id="cart", reason="patch"}'
        values: 1x10 2+1x10
    alert_rule_test:
      - {alertname: DaprPodsWithoutSidecar, eval_time: 10m, exp_alerts: []}
      - alertname: DaprPodsWithoutSidecar
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, reason: patch}
            exp_annotations: {summary: "Pods that requested a Dapr sidecar did not get one (patch)"}

  - name: a sidecar stops responding
    interval: 1m
    input_series:
      - series: 'up{job="dapr-system/dapr-sidecars", namespace="shop", app_id="cart"}'
        values: 1x15 0x15
      - series: 'up{job="other", namespace="shop", app_id="cart"}'
        values: 0x31
    alert_rule_test:
      - {alertname: DaprSidecarDown, eval_time: 15m, exp_alerts: []}
      - alertname: DaprSidecarDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, app_id: cart}
            exp_annotations: {summary: "Prometheus cannot scrape daprd in 1 pods of shop/cart"}

  - name: the pods of an app on a shared instance crash, while others are starting or scaled to zero
    interval: 1m
    input_series:
      - {series: 'trilby_proxy_endpoints{namespace="shop", app_id="cart", pod="a", state="ready"}', values: 2x10 0x20}
      - {series: 'trilby_proxy_endpoints{namespace="shop", app_id="cart", pod="a", state="unready"}', values: 0x10 2x20}
      - {series: 'trilby_proxy_endpoints{namespace="shop", app_id="cart", pod="b", state="ready"}', values: 2x10 0x20}
      - {series: 'trilby_proxy_endpoints{namespace="shop", app_id="cart", pod="b", state="unready"}', values: 0x10 2x20}
      - {series: 'trilby_proxy_endpoints{namespace="shop", app_id="mail", pod="c", state="ready"}', values: 1x31}
      - {series: 'trilby_proxy_endpoints{namespace="shop", app_id="mail", pod="c", state="unready"}', values: 1x31}
      - {series: 'trilby_proxy_endpoints{namespace="shop", app_id="idle", pod="d", state="ready"}', values: 0x31}
      - {series: 'trilby_proxy_endpoints{namespace="shop", app_id="idle", pod="d", state="unready"}', values: 0x31}
    alert_rule_test:
      - {alertname: DaprAppNotReady, eval_time: 15m, exp_alerts: []}
      - alertname: DaprAppNotReady
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, app_id: cart}
            exp_annotations: {summary: "None of the 2 pods of shop/cart is ready"}

  - name: the proxy of one replica stops responding
    interval: 1m
    input_series:
      - {series: 'up{job="dapr-system/dapr-shared-instances", namespace="shop", app_id="cart", pod="a"}', values: 1x10 0x20}
      - {series: 'up{job="dapr-system/dapr-shared-instances", namespace="shop", app_id="cart", pod="b"}', values: 1x31}
    alert_rule_test:
      - {alertname: DaprProxyDown, eval_time: 15m, exp_alerts: []}
      - alertname: DaprProxyDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, app_id: cart}
            exp_annotations: {summary: "Prometheus cannot scrape the proxy in 1 replicas of the shared instance of shop/cart"}

  - name: HTTP invocations fail among many successful state calls
    interval: 1m
    input_series:
      - series: 'dapr_http_server_request_count{namespace="shop", app_id="cart", path="/v1.0/invoke/stock/method/get", status="200"}'
        values: 0+60x40
      - series: 'dapr_http_server_request_count{namespace="shop", app_id="cart", path="/v1.0/invoke/stock/method/get", status="404"}'
        values: 0+60x40
      - series: 'dapr_http_server_request_count{namespace="shop", app_id="cart", path="/v1.0/invoke/stock/method/get", status="500"}'
        values: 0+1x20 140+120x19
      - series: 'dapr_http_server_request_count{namespace="shop", app_id="cart", path="/v1.0/state/store", status="204"}'
        values: 0+60000x40
      - series: 'dapr_http_server_request_count{namespace="shop", app_id="cart", path="/v1.0/healthz", status="500"}'
        values: 0+60x40
    alert_rule_test:
      - {alertname: DaprCallsFailing, eval_time: 20m, exp_alerts: []}
      - alertname: DaprCallsFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, app_id: cart, api: invoke}
            exp_annotations: {summary: "50% of the calls of shop/cart are failing (invoke)"}

  - name: HTTP calls fail, and the metrics have no paths
    interval: 1m
    input_series:
      - series: 'dapr_http_server_request_count{namespace="shop", app_id="cart", status="500"}'
        values: 0+60x20
    alert_rule_test:
      - {alertname: DaprCallsFailing, eval_time: 5m, exp_alerts: []}
      - alertname: DaprCallsFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, app_id: cart}
            exp_annotations: {summary: "100% of the calls of shop/cart are failing"}

  - name: gRPC invocations fail
    interval: 1m
    input_series:
      - series: 'dapr_grpc_io_server_completed_rpcs{namespace="shop", app_id="cart", grpc_server_method="/dapr.proto.runtime.v1.Dapr/InvokeService", grpc_server_status="OK"}'
        values: 0+60x40
      - series: 'dapr_grpc_io_server_completed_rpcs{namespace="shop", app_id="cart", grpc_server_method="/dapr.proto.runtime.v1.Dapr/InvokeService", grpc_server_status="Internal"}'
        values: 0x20 60+60x19
      - series: 'dapr_grpc_io_server_completed_rpcs{namespace="shop", app_id="cart", grpc_server_method="/dapr.proto.internals.v1.ServiceInvocation/CallLocal", grpc_server_status="Internal"}'
        values: 0+60x40
    alert_rule_test:
      - {alertname: DaprCallsFailing, eval_time: 20m, exp_alerts: []}
      - alertname: DaprCallsFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, app_id: cart, api: InvokeService}
            exp_annotations: {summary: "50% of the calls of shop/cart are failing (InvokeService)"}

  - name: a Component fails once, and again after an hour
    interval: 1m
    input_series:
      - series: 'dapr_runtime_component_init_fail_total{namespace="shop", app_id="cart", componentName="store"}'
        values: _x5 1x60 2x10
    alert_rule_test:
      - {alertname: DaprComponentInitFailing, eval_time: 4m, exp_alerts: []}
      - alertname: DaprComponentInitFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, app_id: cart, componentName: store}
            exp_annotations: {summary: "Component store failed to initialize in shop/cart"}
      - {alertname: DaprComponentInitFailing, eval_time: 50m, exp_alerts: []}
      - alertname: DaprComponentInitFailing
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, app_id: cart, componentName: store}
            exp_annotations: {summary: "Component store failed to initialize in shop/cart"}

  - name: an app asks for retries
    interval: 1m
    input_series:
      - series: 'dapr_component_pubsub_ingress_count{namespace="shop", app_id="cart", component="broker", topic="orders", process_status="success"}'
        values: 0+60x40
      - series: 'dapr_component_pubsub_ingress_count{namespace="shop", app_id="cart", component="broker", topic="orders", process_status="retry"}'
        values: 0+1x20 80+60x19
    alert_rule_test:
      - {alertname: DaprDeliveriesFailing, eval_time: 20m, exp_alerts: []}
      - alertname: DaprDeliveriesFailing
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, app_id: cart, component: broker, topic: orders}
            exp_annotations: {summary: "50% of the deliveries of topic orders to shop/cart are failing"}

  - name: backups stop after the second one
    interval: 1m
    input_series:
      - series: 'trilby_scheduler_backup_timestamp_seconds{namespace="dapr-system", pod="a"}'
        values: 60x60 3660x150
      - series: 'trilby_scheduler_backup_interval_seconds{namespace="dapr-system", pod="a"}'
        values: 3600x211
    alert_rule_test:
      - {alertname: DaprSchedulerBackupOverdue, eval_time: 190m, exp_alerts: []}
      - alertname: DaprSchedulerBackupOverdue
        eval_time: 200m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dapr-system}
            exp_annotations: {summary: "The Dapr scheduler has no recent backup"}

  - name: the backup pod disappears
    interval: 1m
    input_series:
      - series: 'trilby_scheduler_backup_timestamp_seconds{namespace="dapr-system", pod="a"}'
        values: 60x20 stale
      - series: 'trilby_scheduler_backup_interval_seconds{namespace="dapr-system", pod="a"}'
        values: 3600x20 stale
    alert_rule_test:
      - {alertname: DaprSchedulerBackupOverdue, eval_time: 30m, exp_alerts: []}
      - alertname: DaprSchedulerBackupOverdue
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: dapr-system}
            exp_annotations: {summary: "The Dapr scheduler has no recent backup"}
