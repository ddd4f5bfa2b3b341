# Delivers the deposits topic to the auditor app. Large deposits are routed to a separate path.
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata:
  name: deposits
spec:
  pubsubname: bus
  topic: deposits
  routes:
    rules:
      - match: event.data.amount > 10000
        path: /deposits/large
    default: /deposits
  deadLetterTopic: deposits-failed
  bulkSubscribe:
    enabled: true
    maxMessagesCount: 100
    maxAwaitDurationMs: 500
scopes:
  - auditor
