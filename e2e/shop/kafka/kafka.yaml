apiVersion: apps/v1
kind: Deployment
metadata:
  name: kafka
spec:
  selector:
    matchLabels: {app: kafka}
  template:
    metadata:
      labels: {app: kafka}
    spec:
      containers:
      - name: kafka
        image: kafka
        workingDir: /shop/kafka
        command: [/usr/bin/sh, -ec]
        args:
        - |
          export CLASSPATH='target/dependency/*' JAVA_TOOL_OPTIONS='-Xmx512m -XX:TieredStopAtLevel=1'
          jre/bin/java kafka.tools.StorageTool format --standalone --config server.properties \
            --cluster-id AAAAAAAAAAAAAAAAAAAAAg
          exec jre/bin/java kafka.Kafka server.properties
        readinessProbe:
          tcpSocket: {port: 9092}
          periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: kafka
spec:
  selector: {app: kafka}
  ports:
  - {port: 9092}
