resources: [stores.yaml, dapr.yaml, apps.yaml, customers.yaml]
components: [../host]
