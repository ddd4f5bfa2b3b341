# The stores for Dapr's end-to-end suites, under the names that Dapr's Components use.
apiVersion: v1
kind: Pod
metadata:
  name: redis
  labels: {app: redis}
spec:
  containers:
  - name: redis
    image: docker.io/local/redis:7
    args: [--bind, "0.0.0.0", --protected-mode, "no", --save, ""]
    readinessProbe:
      tcpSocket: {port: 6379}
      periodSeconds: 1
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-redis-master
spec:
  selector: {app: redis}
  ports:
  - {port: 6379}
---
# Runs the node's PostgreSQL. The image contributes only a user and a writable /tmp.
apiVersion: v1
kind: Pod
metadata:
  name: postgres
  labels: {app: postgres}
spec:
  containers:
  - name: postgres
    image: docker.io/local/pause:1
    command: [/usr/bin/sh, -ec]
    args:
    - |
      for folder in /usr/lib/postgresql/*/bin; do PATH=$folder:/usr/bin; done
      export PGDATA=/tmp/data
      initdb --username=postgres --auth=trust --no-sync
      echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
      echo 'create database dapr_test' | postgres --single postgres
      exec postgres -h '*' -k /tmp -F -c max_connections=300
    readinessProbe:
      tcpSocket: {port: 5432}
      periodSeconds: 1
    volumeMounts:
    - {name: usr, mountPath: /usr, readOnly: true}
    - {name: usr, mountPath: /bin, subPath: bin, readOnly: true}
    - {name: usr, mountPath: /lib, subPath: lib, readOnly: true}
    - {name: lib64, mountPath: /lib64, readOnly: true}
  volumes:
  - {name: usr, hostPath: {path: /usr}}
  - {name: lib64, hostPath: {path: /lib64}}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-postgres-postgresql
spec:
  selector: {app: postgres}
  ports:
  - {port: 5432}
---
# Dapr's CI installs the control plane in the namespace of the tests. The allowlists suite therefore
# reads from this copy whether mTLS is enabled.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: daprsystem
spec:
  mtls: {enabled: true}
