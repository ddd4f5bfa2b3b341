# Traefik as a Gateway API implementation, with one HTTPS listener for all shared instances.
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: traefik-gateway}
rules:
- apiGroups: ["", discovery.k8s.io]
  resources: [namespaces, services, secrets, configmaps, endpointslices]
  verbs: [get, list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: ["*"]
  verbs: [get, list, watch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik-gateway}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik-gateway}
subjects:
- {kind: ServiceAccount, name: traefik, namespace: gateways}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik}
spec:
  selector:
    matchLabels: {app: traefik}
  template:
    metadata:
      labels: {app: traefik}
    spec:
      serviceAccountName: traefik
      containers:
      - name: traefik
        image: ${IMAGE}
        args:
        - --global.checknewversion=false
        - --entrypoints.https.address=:8443
        # By default, Traefik ends a request whose body has not ended after 60 s. That includes the
        # streams of subscriptions.
        - --entrypoints.https.transport.respondingtimeouts.readtimeout=0
        - --providers.kubernetesgateway=true
        - --providers.providersthrottleduration=100ms
        readinessProbe:
          tcpSocket: {port: 8443}
          periodSeconds: 1
---
apiVersion: v1
kind: Service
metadata: {name: traefik}
spec:
  selector: {app: traefik}
  ports:
  - {port: 443, targetPort: 8443}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: traefik}
spec: {controllerName: traefik.io/gateway-controller}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public}
spec:
  gatewayClassName: traefik
  listeners:
  - name: dapr
    protocol: HTTPS
    port: 8443
    hostname: "*.dapr.test"
    tls:
      certificateRefs: [{name: wildcard}]
    allowedRoutes:
      namespaces:
        from: Selector
        selector:
          matchExpressions: [{key: example.com/private, operator: DoesNotExist}]
