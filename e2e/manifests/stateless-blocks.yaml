# Components whose state is outside daprd, for the app `spread`. The secret store reads a file from a
# volume of the app's pods.
apiVersion: v1
kind: Secret
metadata:
  name: files
stringData:
  secrets.json: '{"color": "blue"}'
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: file
scopes: [spread]
spec:
  type: secretstores.local.file
  version: v1
  metadata:
  - {name: secretsFile, value: /files/secrets.json}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: texts
data:
  texts.json: '{"size": "large"}'
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: text
scopes: [spread]
spec:
  type: secretstores.local.file
  version: v1
  metadata:
  - {name: secretsFile, value: /texts/texts.json}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: locks
scopes: [spread]
spec:
  type: lock.redis
  version: v1
  metadata:
  - {name: redisHost, value: "redis:6379"}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: echo
scopes: [spread]
spec:
  type: conversation.echo
  version: v1
  metadata: []
