apiVersion: v1
kind: Secret
metadata:
  name: redis
stringData:
  password: not-a-secret
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redis
spec:
  selector:
    matchLabels: {app: redis}
  template:
    metadata:
      labels: {app: redis}
    spec:
      containers:
      - name: redis
        image: redis
        command: [/usr/bin/redis-server, --requirepass, $(PASSWORD), --save, ""]
        env:
        - name: PASSWORD
          valueFrom:
            secretKeyRef: {name: redis, key: password}
        readinessProbe:
          tcpSocket: {port: 6379}
          periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: redis
spec:
  selector: {app: redis}
  ports:
  - {port: 6379}
---
apiVersion: v1
kind: Secret
metadata:
  name: postgres
stringData:
  password: not-a-secret
  url: postgres://shop:not-a-secret@postgres/postgres
---
# The product store has its own Secret, because daprd cannot reload an actor state store.
apiVersion: v1
kind: Secret
metadata:
  name: products
stringData:
  url: postgres://shop:not-a-secret@postgres/postgres
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: postgres
spec:
  selector:
    matchLabels: {app: postgres}
  template:
    metadata:
      labels: {app: postgres}
    spec:
      containers:
      - name: postgres
        image: postgres
        command: [/usr/bin/sh, -ec]
        args:
        - |
          for folder in /usr/lib/postgresql/*/bin; do PATH=$folder:/usr/bin; done
          echo "$PASSWORD" >/tmp/password
          initdb --username=shop --pwfile=/tmp/password --no-sync
          echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
          exec postgres -h '*' -k /tmp -F
        env:
        - {name: PGDATA, value: /tmp/data}
        - name: PASSWORD
          valueFrom:
            secretKeyRef: {name: postgres, key: password}
        readinessProbe:
          tcpSocket: {port: 5432}
          periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: postgres
spec:
  selector: {app: postgres}
  ports:
  - {port: 5432}
