# A healthy cluster. @ROOTS@ and @BUNDLE@ are placeholders for certificates.
apiVersion: v1
kind: Namespace
metadata: {name: dapr-system, labels: {kubernetes.io/metadata.name: dapr-system}}
---
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {kubernetes.io/metadata.name: shop, pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: dapr-operator, namespace: dapr-system, labels: {app.kubernetes.io/version: 1.18.12-trilby.2}}
spec: &service
  replicas: 1
  selector: {matchLabels: {app: dapr-operator}}
  template:
    spec:
      priorityClassName: system-cluster-critical
      containers:
        - name: dapr-operator
          image: ghcr.io/trilby-dev/operator:1.18.12-trilby.2
          args: [--watch-interval, "0", --log-level=info]
          resources: {requests: {memory: 32Mi}}
status: {readyReplicas: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: dapr-sentry, namespace: dapr-system, labels: {app.kubernetes.io/version: 1.18.12-trilby.2}}
spec:
  selector: {matchLabels: {app: dapr-sentry}}
  template:
    spec:
      priorityClassName: system-cluster-critical
      containers:
        - name: dapr-sentry
          image: ghcr.io/trilby-dev/sentry:1.18.12-trilby.2
          resources: {requests: {memory: 16Mi}, limits: {memory: 100Mi}}
status: {readyReplicas: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: dapr-sidecar-injector, namespace: dapr-system}
spec:
  selector: {matchLabels: {app: dapr-sidecar-injector}}
  template:
    spec:
      priorityClassName: system-cluster-critical
      containers:
        - name: dapr-sidecar-injector
          image: ghcr.io/trilby-dev/injector:1.18.12-trilby.2
          env: [{name: SIDECAR_IMAGE, value: "ghcr.io/dapr/daprd:1.18.13"}]
          resources: {requests: {memory: 16Mi}}
status: {readyReplicas: 1}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: dapr-placement-server, namespace: dapr-system}
spec:
  replicas: 3
  selector: {matchLabels: {app: dapr-placement-server}}
  template:
    spec:
      priorityClassName: system-cluster-critical
      containers:
        - name: dapr-placement-server
          image: ghcr.io/trilby-dev/placement:1.18.12-trilby.2
          resources: {requests: {memory: 16Mi}}
status: {readyReplicas: 3}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: dapr-scheduler-server, namespace: dapr-system, labels: {app.kubernetes.io/version: 1.18.12-trilby.2}}
spec:
  replicas: 3
  selector: {matchLabels: {app: dapr-scheduler-server}}
  volumeClaimTemplates: [{spec: {resources: {requests: {storage: 16Gi}}}}]
  template:
    spec:
      priorityClassName: system-cluster-critical
      containers:
        - name: dapr-scheduler-server
          image: ghcr.io/trilby-dev/scheduler:1.18.12-trilby.2
          resources: {requests: {memory: 16Mi}}
status: {readyReplicas: 3}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-0, namespace: dapr-system, labels: {app: dapr-scheduler-server}}
spec: {storageClassName: standard}
status: {capacity: {storage: 16Gi}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: standard}
allowVolumeExpansion: true
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: dapr-placement-server, namespace: dapr-system}
spec: {selector: {matchLabels: {app: dapr-placement-server}}}
status: {expectedPods: 3, currentHealthy: 3, disruptionsAllowed: 1}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: dapr-scheduler-server, namespace: dapr-system}
spec: {selector: {matchLabels: {app: dapr-scheduler-server}}}
status: {expectedPods: 3, currentHealthy: 3, disruptionsAllowed: 1}
---
apiVersion: v1
kind: Pod
metadata: {name: placement-0, namespace: dapr-system, labels: {app: dapr-placement-server}}
spec: {nodeName: a, containers: [{name: dapr-placement-server}]}
status: {phase: Running}
---
apiVersion: v1
kind: Pod
metadata: {name: placement-1, namespace: dapr-system, labels: {app: dapr-placement-server}}
spec: {nodeName: b, containers: [{name: dapr-placement-server}]}
status: {phase: Running}
---
apiVersion: v1
kind: Pod
metadata: {name: placement-2, namespace: dapr-system, labels: {app: dapr-placement-server}}
spec: {nodeName: c, containers: [{name: dapr-placement-server}]}
status: {phase: Running}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: dapr-trust-bundle, namespace: dapr-system}
data: {ca.crt: "@ROOTS@"}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: dapr-sidecar-injector}
webhooks:
  - clientConfig: {caBundle: "@BUNDLE@", service: {name: dapr-sidecar-injector, namespace: dapr-system}}
    failurePolicy: Fail
    namespaceSelector:
      matchExpressions:
        - {key: trilby.dev/revision, operator: DoesNotExist}
---
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: daprsystem, namespace: dapr-system}
spec: {mtls: {enabled: true}}
---
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: strict, namespace: shop}
spec: {accessControl: {defaultAction: deny, trustDomain: public}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: checkout, namespace: shop, uid: checkout}
spec:
  selector: {matchLabels: {app: checkout}}
  template:
    metadata:
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: checkout
        dapr.io/app-port: "8080"
        dapr.io/config: strict
        dapr.io/api-token-secret: token
        dapr.io/app-token-secret: token
    spec: {containers: [{name: checkout}]}
---
apiVersion: v1
kind: Pod
metadata:
  name: checkout-5d4-x
  namespace: shop
  labels: {pod-template-hash: 5d4, dapr.io/app-id: checkout, dapr.io/sidecar-injected: "true"}
  annotations: {dapr.io/enabled: "true", dapr.io/app-id: checkout, dapr.io/app-port: "8080"}
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: checkout-5d4, uid: r, controller: true}]
spec:
  nodeName: a
  containers:
    - {name: checkout}
    - name: daprd
      image: ghcr.io/dapr/daprd:1.18.13
      env: [{name: DAPR_TRUST_ANCHORS, value: "@ROOTS@"}, {name: GOMEMLIMIT, value: 230MiB}]
      resources: {limits: {memory: 256Mi}}
status:
  phase: Running
  containerStatuses:
    - {name: daprd, image: i, imageID: i, ready: true, restartCount: 0, state: {running: {startedAt: "2026-05-01T00:00:00Z"}}}
    - {name: checkout, image: i, imageID: i, ready: true, restartCount: 0}
---
apiVersion: v1
kind: Service
metadata: {name: checkout-dapr, namespace: shop, labels: {dapr.io/enabled: "true"}, annotations: {dapr.io/app-id: checkout}}
spec: {selector: {dapr.io/app-id: checkout}}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: broker, namespace: shop, creationTimestamp: "2026-01-01T00:00:00Z"}
spec:
  type: pubsub.redis
  version: v1
  metadata: [{name: redisHost, value: "redis:6379"}, {name: redisPassword, secretKeyRef: {name: redis, key: password}}]
scopes: [checkout]
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: orders, namespace: shop, creationTimestamp: "2026-01-01T00:00:00Z"}
spec: {pubsubname: broker, topic: orders, deadLetterTopic: lost, routes: {default: /orders}}
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: usual, namespace: shop}
spec:
  policies: {timeouts: {short: 5s}}
  targets: {apps: {checkout: {timeout: short}}, components: {broker: {outbound: {timeout: short}}}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny, namespace: shop}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: components.dapr.io, annotations: {trilby.dev/version: 1.18.12-trilby.2}}
---
apiVersion: v1
kind: Node
metadata:
  name: a
  labels: {topology.kubernetes.io/zone: east}
  managedFields: [{manager: kubelet, subresource: status, time: "2026-05-31T23:58:01Z"}]
status: {conditions: [{type: Ready, status: "True", lastHeartbeatTime: "2026-05-31T23:58:00Z"}]}
---
apiVersion: v1
kind: Node
metadata: {name: b, labels: {topology.kubernetes.io/zone: west}}
---
apiVersion: v1
kind: Node
metadata: {name: c, labels: {topology.kubernetes.io/zone: north}}
