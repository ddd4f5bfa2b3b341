# A CronJob that uses a shared instance and asks its daprd to shut down. Tests trigger it manually.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly
spec:
  schedule: "0 3 1 1 *"
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          annotations:
            dapr.io/enabled: "true"
            dapr.io/app-id: nightly
            dapr.io/config: demo
            trilby.dev/mode: shared-deployment
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile: {type: RuntimeDefault}
          containers:
          - name: app
            image: ${IMAGE}
            imagePullPolicy: IfNotPresent
            # Like Dapr's SDKs, the app waits until it can reach Dapr.
            args: [--wait-for, /v1.0/healthz/outbound, --get, "/v1.0/invoke/back/method/hello", --shutdown]
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: {drop: [ALL]}
