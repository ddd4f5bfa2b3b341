# The shop with Kafka as its broker. Redis then holds only the receipts.
resources: [../deploy, kafka.yaml]
components: [../host]
patches:
- target: {kind: Component, name: events}
  patch: |
    - op: replace
      path: /spec
      value:
        type: pubsub.kafka
        version: v1
        metadata:
        - {name: brokers, value: "kafka:9092"}
        - {name: authType, value: none}
        - {name: initialOffset, value: oldest}
        - {name: version, value: 3.6.0}
