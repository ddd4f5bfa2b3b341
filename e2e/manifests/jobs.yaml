# Jobs whose container makes one call through its sidecar and then exits.
apiVersion: batch/v1
kind: Job
metadata:
  name: calls
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: job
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
        args: [--get, "/v1.0/invoke/back/method/hello"]
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: tick
spec:
  schedule: "* * * * *"
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          annotations:
            dapr.io/enabled: "true"
            dapr.io/app-id: cronjob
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
            args: [--get, "/v1.0/invoke/back/method/hello"]
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: {drop: [ALL]}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: fails
spec:
  backoffLimit: 0
  template:
    metadata:
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: job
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
        args: [--get, "/v1.0/invoke/back/method/nowhere"]
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
