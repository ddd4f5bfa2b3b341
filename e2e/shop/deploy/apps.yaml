apiVersion: apps/v1
kind: Deployment
metadata:
  name: storefront
spec:
  selector:
    matchLabels: {app: storefront}
  template:
    metadata:
      labels: {app: storefront}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: storefront
        dapr.io/app-port: "3000"
    spec:
      containers:
      - name: app
        image: shop/storefront
        workingDir: /shop/storefront
        command: ["${NODE}", main.js]
        ports:
        - containerPort: 3000
        readinessProbe:
          httpGet: {path: /healthz, port: 3000}
          timeoutSeconds: 5
---
apiVersion: v1
kind: Service
metadata:
  name: storefront
spec:
  selector: {app: storefront}
  ports:
  - {port: 80, targetPort: 3000}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
spec:
  selector:
    matchLabels: {app: orders}
  template:
    metadata:
      labels: {app: orders}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: orders
        dapr.io/app-port: "8000"
    spec:
      containers:
      - name: app
        image: shop/orders
        workingDir: /shop/orders
        command: [venv/bin/python, -m, uvicorn, "main:app", --host=0.0.0.0, --no-access-log]
        # daprd reuses an idle connection for 90 seconds. A call fails if the app closes it just then.
        args: [--timeout-keep-alive=120]
        ports:
        - containerPort: 8000
        readinessProbe:
          httpGet: {path: /healthz, port: 8000}
          timeoutSeconds: 5
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: catalog
spec:
  selector:
    matchLabels: {app: catalog}
  template:
    metadata:
      labels: {app: catalog}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: catalog
        dapr.io/app-port: "8080"
    spec:
      containers:
      - name: app
        image: shop/catalog
        workingDir: /shop/catalog
        command:
        - jre/bin/java
        - -Xmx256m
        - -XX:+UseSerialGC
        - -XX:TieredStopAtLevel=1
        - --class-path=target/classes:target/dependency/*
        - shop.Catalog
        ports:
        - containerPort: 8080
        readinessProbe:
          httpGet: {path: /healthz, port: 8080}
          timeoutSeconds: 5
