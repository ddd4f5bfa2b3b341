# A timeout, retries and a circuit breaker for calls to the auditor app, and retries for calls to
# the ledger state store.
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata:
  name: patience
spec:
  policies:
    timeouts:
      short: 2s
    retries:
      few:
        policy: exponential
        maxInterval: 4s
        maxRetries: 5
        matching:
          httpStatusCodes: 429,500-504
    circuitBreakers:
      fuse:
        maxRequests: 1
        interval: 10s
        timeout: 30s
        trip: consecutiveFailures >= 6
  targets:
    apps:
      auditor:
        timeout: short
        retry: few
        circuitBreaker: fuse
        circuitBreakerCacheSize: 50
    components:
      ledger:
        outbound:
          retry: few
scopes:
  - teller
