# Only the teller app may start, query and terminate the auditor app's settlement workflows.
# Starting one requires a completed approve activity.
apiVersion: dapr.io/v1alpha1
kind: WorkflowAccessPolicy
metadata:
  name: settlements
spec:
  rules:
    - callers:
        - appID: teller
      workflows:
        - name: settle-*
          operations: [schedule]
          requires:
            - eventType: activity.completed
              name: approve
              appID: auditor
        - name: settle-*
          operations: [get, terminate]
scopes:
  - auditor
