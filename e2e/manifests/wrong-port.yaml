# A pod with an invalid `dapr.io/app-port`. The admission response must name the annotation.
apiVersion: v1
kind: Pod
metadata:
  name: wrong-port
  annotations:
    dapr.io/enabled: "true"
    dapr.io/app-id: wrong-port
    dapr.io/app-port: "abc"
spec:
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
  - name: app
    image: ${IMAGE}
    imagePullPolicy: IfNotPresent
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
