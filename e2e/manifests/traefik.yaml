# Traefik as the ingress of Knative Serving, for cluster-local traffic.
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik, namespace: knative-serving}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: knative-serving-admin}
subjects:
- {kind: ServiceAccount, name: traefik, namespace: knative-serving}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik, namespace: knative-serving}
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
        - --entrypoints.private.address=:8080
        - --experimental.knative=true
        - --providers.providersthrottleduration=100ms
        - --providers.knative.privateentrypoints=private
        - --providers.knative.privateservice.name=traefik
        - --providers.knative.privateservice.namespace=knative-serving
        readinessProbe:
          tcpSocket: {port: 8080}
          periodSeconds: 1
---
apiVersion: v1
kind: Service
metadata: {name: traefik, namespace: knative-serving}
spec:
  selector: {app: traefik}
  ports:
  - {port: 80, targetPort: 8080}
