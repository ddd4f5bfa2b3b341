# One resource of each of Dapr's kinds. The Secret `token`, the Component `broker` and the app `later`
# are missing, as in a sync that creates them in a later step.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: early}
spec:
  type: bindings.http
  version: v1
  metadata:
  - {name: url, secretKeyRef: {name: token, key: token}}
scopes: [later]
---
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: early}
spec:
  tracing:
    samplingRate: "1"
    otel:
      endpointAddress: collector:4317
      protocol: grpc
      isSecure: false
      headers:
      - {name: token, secretKeyRef: {name: token, key: token}}
---
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: early}
spec:
  baseUrl: https://example.com
  headers:
  - {name: token, secretKeyRef: {name: token, key: token}}
scopes: [later]
---
apiVersion: dapr.io/v1alpha1
kind: MCPServer
metadata: {name: early}
spec:
  endpoint:
    streamableHTTP:
      url: https://example.com
      headers:
      - {name: token, secretKeyRef: {name: token, key: token}}
scopes: [later]
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: early}
spec:
  pubsubname: broker
  topic: orders
  routes: {default: /events}
scopes: [later]
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: early}
spec:
  policies:
    timeouts: {patience: 30s}
  targets:
    components:
      broker:
        outbound: {timeout: patience}
scopes: [later]
---
apiVersion: dapr.io/v1alpha1
kind: WorkflowAccessPolicy
metadata: {name: early}
spec:
  rules:
  - callers:
    - appID: front
    workflows:
    - {name: order, operations: [schedule]}
scopes: [later]
