# Adapts the shop to the local cluster, which has no container engine to build images with. Each
# container starts from an empty image, and mounts the host's programs and the installed shop.
# `e2e/tests/src/shop.rs` also mounts Python and Node.js if they are installed outside /usr.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Deployment}
  patch: |
    - op: replace
      path: /spec/template/spec/containers/0/image
      value: docker.io/local/pause:1
    - op: add
      path: /spec/template/spec/containers/0/volumeMounts
      value:
      - {name: shop, mountPath: /shop, readOnly: true}
      - {name: usr, mountPath: /usr, readOnly: true}
      - {name: usr, mountPath: /bin, subPath: bin, readOnly: true}
      - {name: usr, mountPath: /lib, subPath: lib, readOnly: true}
      - {name: lib64, mountPath: /lib64, readOnly: true}
    - op: add
      path: /spec/template/spec/volumes
      value:
      - {name: shop, hostPath: {path: "${SHOP}"}}
      - {name: usr, hostPath: {path: /usr}}
      - {name: lib64, hostPath: {path: /lib64}}
