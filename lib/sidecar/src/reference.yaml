# The annotations in docs/reference/annotations.md. Links are relative to that page.

- title: Deployment model
  annotations:
  - - dapr.io/enabled
    - "`true` gives the pod access to Dapr."
  - - dapr.io/app-id
    - "Name under which other apps call this app."
  - - trilby.dev/mode
    - "The [deployment model](../concepts/deployment-models.md): `sidecar`, `shared-deployment` or `shared-daemonset`. Default: the Helm value `global.sharedInstances.defaultMode`."
  - - trilby.dev/relay
    - "`false` binds the pod to its shared instance [without a relay](../guides/without-relay.md), and so without encryption. Default: `true`."
  - - dapr.io/enable-native-sidecar
    - "Whether daprd is a restartable init container. Default: `true` in [Jobs](../concepts/injection.md#jobs) and Knative Services with one container."
  - - trilby.dev/start-sidecar-before
    - "[Init container](../concepts/injection.md#init-containers-that-use-dapr) before which a native sidecar starts."
  - - dapr.io/config
    - "Name of the app's Configuration."

- title: Calls to the app
  annotations:
  - - dapr.io/app-port
    - "Port on which the app listens. Without it, daprd does not call the app."
  - - dapr.io/app-protocol
    - "`http`, `https`, `grpc`, `grpcs` or `h2c`. Default: `http`."
  - - dapr.io/app-ssl
    - "Deprecated. Use the protocol `https` or `grpcs`."
  - - dapr.io/app-channel-address
    - "Address at which a sidecar calls the app. Default: loopback."
  - - dapr.io/app-max-concurrency
    - "Maximum number of concurrent calls from one daprd to the app. Default: no limit."
  - - dapr.io/app-binding-options-timeout
    - "Time that daprd waits for the app to accept an input binding, such as `10s`. Requires daprd 1.18.3."
  - - dapr.io/enable-app-health-check
    - "`true` makes daprd check the health of the app, and stop deliveries while the app is unhealthy."
  - - dapr.io/app-health-check-path
    - "Path of the health check. Default: `/healthz`."
  - - dapr.io/app-health-probe-interval
    - "Seconds between two health checks. Default: `5`."
  - - dapr.io/app-health-probe-timeout
    - "Timeout of a health check, in milliseconds. Default: `500`."
  - - dapr.io/app-health-threshold
    - "Number of consecutive failures after which the app is unhealthy. Default: `3`."

- title: Dapr API
  annotations:
  - - dapr.io/sidecar-listen-addresses
    - "Comma-separated addresses on which a sidecar serves the Dapr API. Default: `[::1],127.0.0.1`."
  - - dapr.io/grpc-port
    - "Port of the gRPC API. Default: `50001`."
  - - dapr.io/internal-grpc-port
    - "Port for calls from other apps. Default: `50002`."
  - - dapr.io/unix-domain-socket-path
    - "Directory in which the app finds Unix domain sockets for the Dapr API."
  - - dapr.io/max-body-size
    - "Maximum size of a request, such as `16Mi`. Default: `4Mi`."
  - - dapr.io/read-buffer-size
    - "Size of the read buffer, which limits the headers of a request. Default: `4Ki`."
  - - dapr.io/http-max-request-size
    - "Deprecated form of `dapr.io/max-body-size`, in MiB."
  - - dapr.io/http-read-buffer-size
    - "Deprecated form of `dapr.io/read-buffer-size`, in KiB."
  - - dapr.io/disable-init-endpoints
    - "Comma-separated requests that daprd does not send to the app at startup: `config`, `subscribe`."
  - - dapr.io/sidecar-svc-annotations
    - "Annotations for the Service `<app-id>-dapr`, as comma-separated `KEY=VALUE` pairs."

- title: Security
  annotations:
  - - dapr.io/api-token-secret
    - "Secret whose key `token` the app must send to its sidecar."
  - - dapr.io/app-token-secret
    - "Secret whose key `token` the sidecar sends to the app."
  - - trilby.dev/api-tls-secret
    - "Secret with which a shared instance [serves TLS](../guides/without-relay.md#tls-for-the-dapr-api) to clients other than relays."
  - - dapr.io/disable-builtin-k8s-secret-store
    - "`true` removes daprd's secret store `kubernetes`."
  - - dapr.io/sentry-request-jwt-audiences
    - "Comma-separated audiences of the JWTs that daprd requests from sentry."
  - - dapr.io/sidecar-seccomp-profile-type
    - "Seccomp profile of daprd. Default: `RuntimeDefault`."

- title: Actors and jobs
  annotations:
  - - dapr.io/placement-host-address
    - "Addresses of placement. An empty value disables actors. Default: the control plane."
  - - dapr.io/scheduler-host-address
    - "Addresses of the scheduler. An empty value disables jobs. Default: the control plane."
  - - trilby.dev/tcp-keepalive
    - "`true` makes daprd [notice the loss of placement's node](../guides/actor-failover.md#protect-sidecars-without-a-lease) within 30 seconds. Default: `true` if `global.actors.unreachableHostTimeout` is set."
  - - dapr.io/actors-disseminate-timeout
    - "Duration of the sidecar's [lease](../concepts/actors.md#leases) from placement. Default: `15s`."
  - - dapr.io/actors-placement-startup-timeout
    - "Time that daprd waits for placement at startup. Requires daprd 1.19."

- title: Container
  annotations:
  - - dapr.io/sidecar-image
    - "Image of daprd. Default: the Helm value `dapr_sidecar_injector.image.name`."
  - - dapr.io/sidecar-cpu-request
    - "CPU request of daprd, such as `100m`."
  - - dapr.io/sidecar-cpu-limit
    - "CPU limit of daprd."
  - - dapr.io/sidecar-memory-request
    - "Memory request of daprd, such as `128Mi`."
  - - dapr.io/sidecar-memory-limit
    - "Memory limit of daprd."
  - - trilby.dev/relay-cpu-request
    - "CPU request of the [relay](../concepts/relay.md#resources). Default: `5m`."
  - - trilby.dev/relay-cpu-limit
    - "CPU limit of the relay. Default: `250m` if all containers of the pod have a CPU limit."
  - - trilby.dev/relay-memory-request
    - "Memory request of the relay. Default: `8Mi`."
  - - trilby.dev/relay-memory-limit
    - "Memory limit of the relay. Default: `128Mi` if all containers of the pod have a memory limit."
  - - dapr.io/env
    - "Environment variables of daprd, as comma-separated `NAME=VALUE` pairs."
  - - dapr.io/env-from-secret
    - "Environment variables of daprd, as comma-separated `NAME=SECRET:KEY` pairs."
  - - dapr.io/volume-mounts
    - "Read-only mounts of the pod's volumes in daprd, as comma-separated `VOLUME:PATH` pairs."
  - - dapr.io/volume-mounts-rw
    - "Like `dapr.io/volume-mounts`, but writable."
  - - dapr.io/sidecar-liveness-probe-delay-seconds
    - "Time before the first liveness probe of daprd. Default: `180`."
  - - dapr.io/sidecar-liveness-probe-period-seconds
    - "Time between two liveness probes. Default: `10`, or `5` on a shared instance."
  - - dapr.io/sidecar-liveness-probe-timeout-seconds
    - "Timeout of a liveness probe. Default: `3`, or `5` on a shared instance."
  - - dapr.io/sidecar-liveness-probe-threshold
    - "Number of consecutive failures after which the liveness probe has failed. Default: `5`, or `3` on a shared instance."
  - - dapr.io/sidecar-readiness-probe-delay-seconds
    - "Time before the first readiness probe of daprd. Default: `1`."
  - - dapr.io/sidecar-readiness-probe-period-seconds
    - "Time between two readiness probes. Default: `1`."
  - - dapr.io/sidecar-readiness-probe-timeout-seconds
    - "Timeout of a readiness probe. Default: `1`."
  - - dapr.io/sidecar-readiness-probe-threshold
    - "Number of consecutive failures after which the readiness probe has failed. Default: `5`."

- title: Shutdown
  annotations:
  - - trilby.dev/shutdown-delay-seconds
    - "Time for which a deleted pod [keeps serving](../concepts/injection.md#shutdown). Default: `2`, or `5` on a shared instance."
  - - dapr.io/graceful-shutdown-seconds
    - "Time in which daprd finishes its work after SIGTERM. Default: `5`."
  - - dapr.io/block-shutdown-duration
    - "Time by which daprd postpones its shutdown while the app is healthy, such as `25s`."

- title: Pluggable components
  annotations:
  - - dapr.io/inject-pluggable-components
    - "`true` adds the [containers](../concepts/injection.md#pluggable-components) that the namespace's Components define."
  - - dapr.io/pluggable-components
    - "Comma-separated names of the pod's own containers that are pluggable components."
  - - dapr.io/pluggable-components-sockets-folder
    - "Directory of the sockets of pluggable components."

- title: Logs, metrics and debugging
  annotations:
  - - dapr.io/log-level
    - "`debug`, `info`, `warn`, `error` or `fatal`. Default: `info`."
  - - dapr.io/log-as-json
    - "`true` formats the log of daprd as JSON."
  - - dapr.io/enable-api-logging
    - "`true` logs each call to the Dapr API. Default: as the Configuration says."
  - - dapr.io/enable-metrics
    - "Whether daprd serves metrics. Default: `true`."
  - - dapr.io/metrics-port
    - "Port of the metrics. Default: `9090`, and `9095` in a Knative Service."
  - - dapr.io/enable-profiling
    - "`true` enables daprd's profiling endpoint."
  - - dapr.io/enable-debug
    - "`true` runs daprd under a debugger. The image must contain one."
  - - dapr.io/debug-port
    - "Port of the debugger. Default: `40000`."
