# The objects of a cluster with one app, apart from the chart's, as controllers and the injector
# would create them. @ROOTS@ is a placeholder for certificates.
apiVersion: v1
kind: Namespace
metadata: {name: dapr-system}
---
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: default, namespace: dapr-system}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: default, namespace: shop}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: disk-0, namespace: dapr-system, labels: {app: dapr-scheduler-server}}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: dapr-placement-server-0, namespace: dapr-system, labels: {app: dapr-placement-server}}
spec:
  automountServiceAccountToken: false
  containers: [{name: dapr-placement-server, image: placement}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: checkout, namespace: shop}
spec:
  selector: {matchLabels: {app: checkout}}
  template:
    metadata:
      labels: {app: checkout}
      annotations: {dapr.io/enabled: "true", dapr.io/app-id: checkout, dapr.io/app-port: "8080", dapr.io/config: strict}
    spec: {containers: [{name: checkout, image: checkout}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: checkout
  namespace: shop
  labels: {dapr.io/app-id: checkout, dapr.io/sidecar-injected: "true"}
  annotations: {dapr.io/enabled: "true", dapr.io/app-id: checkout, dapr.io/app-port: "8080"}
spec:
  automountServiceAccountToken: false
  containers:
    - {name: checkout, image: checkout}
    - name: daprd
      image: ghcr.io/dapr/daprd:1.18.12
      env: [{name: DAPR_TRUST_ANCHORS, value: "@ROOTS@"}]
---
# A pod that is unrelated to Dapr.
apiVersion: v1
kind: Pod
metadata: {name: plain, namespace: shop}
spec:
  automountServiceAccountToken: false
  containers: [{name: plain, image: plain}]
---
apiVersion: v1
kind: Service
metadata: {name: checkout-dapr, namespace: shop, labels: {dapr.io/enabled: "true"}, annotations: {dapr.io/app-id: checkout}}
spec: {clusterIP: None, ports: [{port: 80}]}
---
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: strict, namespace: shop}
spec: {accessControl: {defaultAction: deny, trustDomain: public}}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: broker, namespace: shop}
spec:
  type: pubsub.redis
  version: v1
  metadata: [{name: redisHost, value: "redis:6379"}, {name: redisPassword, secretKeyRef: {name: redis, key: password}}]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: store, namespace: shop}
spec:
  type: state.redis
  version: v1
  metadata: [{name: redisHost, value: "redis:6379"}, {name: actorStateStore, value: "true"}]
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: orders, namespace: shop}
spec: {pubsubname: broker, topic: orders, routes: {default: /orders}}
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: usual, namespace: shop}
spec:
  policies: {timeouts: {short: 5s}}
  targets: {apps: {checkout: {timeout: short}}}
---
apiVersion: v1
kind: Secret
metadata: {name: redis, namespace: shop}
stringData: {password: example}
