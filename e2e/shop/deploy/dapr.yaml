apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: events
spec:
  type: pubsub.redis
  version: v1
  metadata:
  - {name: redisHost, value: "redis:6379"}
  - name: redisPassword
    secretKeyRef: {name: redis, key: password}
  - {name: processingTimeout, value: 30s}
  - {name: redeliverInterval, value: 10s}
scopes: [storefront, orders]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: receipts
spec:
  type: state.redis
  version: v1
  metadata:
  - {name: redisHost, value: "redis:6379"}
  - name: redisPassword
    secretKeyRef: {name: redis, key: password}
scopes: [storefront]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: products
spec:
  type: state.postgresql
  version: v2
  metadata:
  - name: connectionString
    secretKeyRef: {name: products, key: url}
  - {name: tablePrefix, value: products_}
  - {name: metadataTableName, value: products_metadata}
scopes: [catalog]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: actors
spec:
  type: state.postgresql
  version: v2
  metadata:
  - name: connectionString
    secretKeyRef: {name: postgres, key: url}
  - {name: actorStateStore, value: "true"}
scopes: [catalog, orders]
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata:
  name: receipts
spec:
  pubsubname: events
  topic: receipts
  routes:
    default: /events/receipts
scopes: [storefront]
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata:
  name: shop
spec:
  policies:
    timeouts:
      general: 20s
    retries:
      forever:
        policy: constant
        duration: 1s
        maxRetries: -1
      unavailable:
        policy: constant
        duration: 1s
        maxRetries: 5
        matching:
          httpStatusCodes: 502-504
      storage:
        policy: exponential
        maxInterval: 5s
        maxRetries: 5
    circuitBreakers:
      storage:
        maxRequests: 1
        timeout: 10s
        trip: consecutiveFailures >= 10
  targets:
    apps:
      catalog: {timeout: general, retry: unavailable}
    components:
      events:
        # In daprd 1.18.2, pubsub.redis drops a message after its last failed delivery.
        inbound: {retry: forever}
        outbound: {retry: storage}
      receipts:
        outbound: {timeout: general, retry: storage, circuitBreaker: storage}
scopes: [storefront, orders]
