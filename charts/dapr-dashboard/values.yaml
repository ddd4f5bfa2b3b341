# Default values of the console chart. Unknown values are ignored, because `dapr init -k` also
# passes the values of the control plane chart to this chart.

image:
  # Registry of the console image. `global.registry` overrides it if set.
  registry: ghcr.io/trilby-dev
  # Name of the console image in the registry.
  name: trilby
  # Tag of the console image. If empty, the chart's `appVersion` is used. `global.tag` is ignored,
  # because it refers to Dapr's former dashboard.
  tag: ""
  # Image pull policy of the console container: `Always`, `IfNotPresent` or `Never`.
  pullPolicy: IfNotPresent
# Secrets for pulling the console image, as a list of `{name: ...}` objects.
imagePullSecrets: []

# Name of this cluster as shown in the console.
clusterName: cluster

logs:
  # Show the logs of apps in the console. Any user who can forward a port in the release namespace
  # can then read the logs of all apps.
  enabled: false

prometheus:
  # URL of a Prometheus server that scrapes the sidecars, such as
  # `http://prometheus-operated.monitoring:9090`. If set, charts and the call graph can show any time
  # range.
  url: ""
  # Name of a Secret with a bearer `token` for `prometheus.url`, a `ca.crt` for a private CA, or
  # both.
  secret: ""

portForward:
  # Serve the console without a login on the pod's loopback interface, for `dapr dashboard -k` and
  # `kubectl port-forward`. Any user who can forward a port in the release namespace can then see
  # all namespaces. Setting this to false requires `login.tlsSecret`.
  enabled: true

login:
  # Name of a TLS Secret with the keys `tls.crt` and `tls.key`. If set, the console is also served
  # on port 443 of the `dapr-dashboard` Service. Users log in there with a Kubernetes token, and see
  # only the resources that Kubernetes RBAC lets them read.
  tlsSecret: ""

# Ingress that exposes the console to browsers outside the cluster. Requires `login.tlsSecret`.
ingress:
  # Host name of the Ingress, such as `dapr.example.com`. If empty, no Ingress is created. Use a
  # dedicated host, because scripts of other apps on the same host can read the pages of a logged-in
  # user.
  host: ""
  # URL path prefix under which the console is served.
  path: /
  # IngressClass of the Ingress. If empty, the cluster's default class is used.
  className: ""
  # Annotations for the Ingress. The console serves HTTPS, which some ingress controllers must be
  # configured for. For nginx, set `nginx.ingress.kubernetes.io/backend-protocol: HTTPS`.
  annotations: {}
  # Name of a Secret with the TLS certificate for `ingress.host`. Required unless
  # `ingress.tlsTerminatedElsewhere` is true.
  tlsSecret: ""
  # Set to true if a load balancer or the default certificate of the ingress controller provides TLS
  # for `ingress.host`.
  tlsTerminatedElsewhere: false

networkPolicy:
  # Create a NetworkPolicy that denies inbound traffic to the console, except from the `login` and
  # `monitoring` peers. Outbound traffic is not restricted.
  enabled: false
  # NetworkPolicy peers that can reach the console's login port (8443), such as the ingress
  # controller. An empty list allows none.
  login:
    - namespaceSelector: {}
  # NetworkPolicy peers that can read the console's metrics (port 9090). The metrics reveal the
  # findings of all namespaces. An empty list allows none.
  monitoring: []

resources:
  requests:
    # CPU request of the console container.
    cpu: 10m
    # Memory request of the console container.
    memory: 32Mi
  limits:
    # Memory limit of the console container. A cluster with 5,000 apps needs about 60 MiB. The rest
    # is headroom for pages that are built from the responses of pods.
    memory: 1Gi
# Node selector for the console pod.
nodeSelector: {}
# Tolerations for the console pod.
tolerations: []
