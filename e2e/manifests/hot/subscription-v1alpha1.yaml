apiVersion: dapr.io/v1alpha1
kind: Subscription
metadata:
  name: hot-older
spec:
  pubsubname: pubsub
  topic: ${VALUE}
  route: /events
scopes: [hot]
