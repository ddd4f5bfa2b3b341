# daprd cancels the actor calls that are under way in a sidecar when it ends or starts its runtime anew. When a call
# finds a connection broken, daprd closes it under the others that use it, and does not repeat those.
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
