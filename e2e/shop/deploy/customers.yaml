apiVersion: apps/v1
kind: Deployment
metadata:
  name: customers
spec:
  selector:
    matchLabels: {app: customers}
  template:
    metadata:
      labels: {app: customers}
    spec:
      containers:
      - name: app
        image: shop/customers
        command: ["${NODE}", /shop/customers/main.js]
        readinessProbe:
          tcpSocket: {port: 3000}
