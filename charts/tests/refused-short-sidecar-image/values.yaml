dapr_sidecar_injector: {image: {name: daprd}}
