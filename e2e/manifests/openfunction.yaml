# The CRDs only. The OpenFunction controllers do not run in the test cluster.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: functions.core.openfunction.io
spec:
  group: core.openfunction.io
  scope: Namespaced
  names: {kind: Function, plural: functions, singular: function}
  versions:
    - {name: v1beta2, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: servings.core.openfunction.io
spec:
  group: core.openfunction.io
  scope: Namespaced
  names: {kind: Serving, plural: servings, singular: serving}
  versions:
    - {name: v1beta2, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
