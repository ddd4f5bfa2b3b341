# A healthy app with two pods on a shared instance. It extends `sound.yaml`.
apiVersion: apps/v1
kind: Deployment
metadata: {name: wishlist, namespace: shop, uid: wishlist}
spec:
  replicas: 2
  selector: {matchLabels: {app: wishlist}}
  template:
    metadata:
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: wishlist
        dapr.io/app-port: "8080"
        dapr.io/config: strict
        dapr.io/api-token-secret: token
        dapr.io/app-token-secret: token
        trilby.dev/mode: shared-deployment
    spec: {containers: [{name: app}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: wishlist-6b7-x
  namespace: shop
  labels: {pod-template-hash: 6b7, dapr.io/app-id: wishlist, trilby.dev/bound-to: wishlist}
  annotations: {dapr.io/enabled: "true", dapr.io/app-id: wishlist, dapr.io/app-port: "8080"}
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: wishlist-6b7, uid: b, controller: true}]
spec:
  nodeName: a
  containers:
    - {name: app, ports: [{containerPort: 8080}]}
    - {name: trilby-relay, ports: [{name: trilby-mtls, containerPort: 3525}]}
status:
  phase: Running
  containerStatuses:
    - {name: app, image: i, imageID: i, ready: true, restartCount: 0, state: {running: {startedAt: "2026-05-01T00:00:00Z"}}}
    - {name: trilby-relay, image: i, imageID: i, ready: true, restartCount: 0, state: {running: {startedAt: "2026-05-01T00:00:00Z"}}}
---
apiVersion: v1
kind: Pod
metadata:
  name: wishlist-6b7-y
  namespace: shop
  labels: {pod-template-hash: 6b7, dapr.io/app-id: wishlist, trilby.dev/bound-to: wishlist}
  annotations: {dapr.io/enabled: "true", dapr.io/app-id: wishlist, dapr.io/app-port: "8080"}
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: wishlist-6b7, uid: b, controller: true}]
spec:
  nodeName: b
  containers:
    - {name: app, ports: [{containerPort: 8080}]}
    - {name: trilby-relay, ports: [{name: trilby-mtls, containerPort: 3525}]}
status:
  phase: Running
  containerStatuses:
    - {name: app, image: i, imageID: i, ready: true, restartCount: 0, state: {running: {startedAt: "2026-05-01T00:00:00Z"}}}
    - {name: trilby-relay, image: i, imageID: i, ready: true, restartCount: 0, state: {running: {startedAt: "2026-05-01T00:00:00Z"}}}
---
apiVersion: trilby.dev/v1alpha1
kind: SharedInstance
metadata: {name: wishlist, namespace: shop}
status:
  boundWorkloads: [Deployment/wishlist]
  boundPods: 2
  readyInstances: 1
  desiredInstances: 1
  conditions:
    - {type: Ready, status: "True", reason: InstancesReady, message: "", lastTransitionTime: "2026-05-01T00:00:00Z"}
---
apiVersion: v1
kind: Service
metadata: {name: wishlist-dapr, namespace: shop, labels: {dapr.io/enabled: "true", trilby.dev/instance: wishlist}, annotations: {dapr.io/app-id: wishlist}}
spec: {selector: {trilby.dev/instance: wishlist}}
---
apiVersion: v1
kind: Pod
metadata:
  name: wishlist-shared-7c8-x
  namespace: shop
  labels: {pod-template-hash: 7c8, dapr.io/app-id: wishlist, trilby.dev/instance: wishlist}
  annotations: {dapr.io/enabled: "true", dapr.io/app-id: wishlist, dapr.io/app-port: "8080"}
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: wishlist-shared-7c8, uid: s, controller: true}]
spec:
  nodeName: c
  initContainers: [{name: proxy, restartPolicy: Always}]
  containers:
    - name: daprd
      image: ghcr.io/dapr/daprd:1.18.13
      env: [{name: DAPR_TRUST_ANCHORS, value: "@ROOTS@"}, {name: GOMEMLIMIT, value: 230MiB}]
      resources: {limits: {memory: 256Mi}}
status:
  phase: Running
  initContainerStatuses:
    - {name: proxy, image: i, imageID: i, ready: true, restartCount: 0, state: {running: {startedAt: "2026-05-01T00:00:00Z"}}}
  containerStatuses:
    - {name: daprd, image: i, imageID: i, ready: true, restartCount: 0, state: {running: {startedAt: "2026-05-01T00:00:00Z"}}}
