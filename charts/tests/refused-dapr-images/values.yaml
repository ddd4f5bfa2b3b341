global: {registry: ghcr.io/dapr, tag: 1.14.4}
