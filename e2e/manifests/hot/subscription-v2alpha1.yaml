apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata:
  name: hot-newer
spec:
  pubsubname: pubsub
  topic: ${VALUE}
  routes:
    default: /events
scopes: [hot]
