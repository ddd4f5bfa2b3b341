# Retries two kinds of failures. daprd cancels in-flight actor calls when it exits or restarts its
# runtime. When a call finds a broken connection, daprd also closes that connection for the other
# calls that use it, and does not retry those calls.
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata:
  name: retries
spec:
  policies:
    retries:
      soon:
        policy: constant
        duration: 200ms
        maxRetries: 25
  targets:
    apps:
      back:
        retry: soon
    actors:
      counter:
        retry: soon
scopes: [caller]
