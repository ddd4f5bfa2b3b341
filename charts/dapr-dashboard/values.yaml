# `dapr init -k` also gives this chart the values that are meant for the control plane's, so unknown ones are passed over.

image:
  registry: ghcr.io/trilby-dev
  name: trilby
  # That of this chart's release if empty. `global.tag` is that of Dapr's old dashboard, and is not used
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# How pages call the cluster
clusterName: cluster

logs:
  # Show what apps write. Whoever may forward a port in this namespace can then read the logs of all apps
  enabled: false

portForward:
  # Serve the pages without a login on the pod's loopback, for `dapr dashboard -k` and `kubectl port-forward`.
  # Any user who can forward a port in this namespace then sees all namespaces. false requires login.tlsSecret.
  enabled: true

login:
  # Name of a Secret with tls.crt and tls.key. With it the pages are also at Service dapr-dashboard, port 443, for people who
  # log in by a token of Kubernetes; each sees what Kubernetes lets them see
  tlsSecret: ""
  # Single sign-on there. Needs tlsSecret
  oidc:
    # Such as https://id.example.com/realms/staff
    issuerUrl: ""
    clientId: ""
    # Name of a Secret with the key client-secret, and ca.crt if the provider has a private CA
    secret: ""
    # https://<ingress.host><ingress.path>/oidc-callback if empty
    redirectUrl: ""
    # Some providers name groups only if that scope is added
    scopes: openid email
    usernameClaim: email
    groupsClaim: groups
    # Stands before the names of users and groups in RoleBindings
    prefix: "oidc:"

# The same for browsers outside of the cluster. Needs login.tlsSecret
ingress:
  # Host name, such as dapr.example.com. No Ingress is created if it is empty.
  # Use a dedicated host: scripts of other apps on the same host can read the pages of a logged-in user.
  host: ""
  # The pages are below it
  path: /
  className: ""
  # The pages speak HTTPS. Some controllers have to be told, such as nginx by nginx.ingress.kubernetes.io/backend-protocol: HTTPS
  annotations: {}
  # Name of a Secret with the certificate of the host. Required unless tlsTerminatedElsewhere is true.
  tlsSecret: ""
  # Set to true if a load balancer or the default certificate of the ingress controller provides TLS.
  tlsTerminatedElsewhere: false

# Several clusters on one page: the others send a report every minute to one console
reports:
  # In those that send: the https:// URL at which people log in to that console
  url: ""
  # And the name of a Secret with the key token, and ca.crt if that console has a private CA
  secret: ""
  # In the one that shows all: name of a Secret with a key for each cluster, whose value is its token. Needs login.tlsSecret
  acceptSecret: ""

networkPolicy:
  # Create a NetworkPolicy that denies all inbound traffic except from the peers below. Outbound traffic is not restricted.
  enabled: false
  # Peers that can reach the login port (8443), such as the ingress controller. An empty list allows none.
  login:
    - namespaceSelector: {}
  # Peers that can read the metrics (9090), which name the findings of all namespaces. An empty list allows none.
  monitoring: []

resources:
  requests:
    cpu: 10m
    memory: 32Mi
  limits:
    # 5,000 apps take about 60 MiB. The rest is headroom for pages that are built from the responses of pods.
    memory: 1Gi
nodeSelector: {}
tolerations: []
