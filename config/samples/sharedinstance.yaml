# A daprd Deployment that all pods of the app share. It scales from 2 to 6 replicas with the load.
apiVersion: trilby.dev/v1alpha1
kind: SharedInstance
metadata:
  name: harbor
spec:
  strategy: Deployment
  app:
    selector:
      app: harbor
    port: 8080
    protocol: http
  autoscaling:
    min: 2
    max: 6
    targetInFlight: 50
  annotations:
    dapr.io/log-level: warn
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
  tolerations:
    - key: tide
      operator: Exists
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
  tokens:
    rotateAfter: 168h
