# Objects that the shared instances controller may create. The test adds their metadata.
apiVersion: apps/v1
kind: Deployment
spec:
  selector:
    matchLabels: {trilby.dev/instance: shop}
  template:
    metadata:
      labels: {trilby.dev/instance: shop, dapr.io/app-id: shop}
      annotations: {dapr.io/app-id: shop}
    spec:
      serviceAccountName: shop-shared
      containers:
      - name: daprd
        image: ghcr.io/dapr/daprd:1.18.13
        args: [/daprd]
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          runAsNonRoot: true
          seccompProfile: {type: RuntimeDefault}
      volumes:
      - {name: tokens, secret: {secretName: shop-shared-token, defaultMode: 292}}
      - {name: app-0, configMap: {name: certificates, defaultMode: 292}}
---
apiVersion: v1
kind: Service
spec:
  selector: {trilby.dev/instance: shop}
  ports: [{port: 3500}]
---
apiVersion: v1
kind: Secret
stringData: {token: secret}
---
apiVersion: v1
kind: ConfigMap
---
apiVersion: coordination.k8s.io/v1
kind: Lease
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
rules:
- {apiGroups: [""], resources: [configmaps], resourceNames: [shop-shared-usage], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: shop-shared.trilby.dev}
subjects: [{kind: ServiceAccount, name: shop-shared, namespace: default}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
spec:
  podSelector: {matchLabels: {trilby.dev/instance: shop}}
  policyTypes: [Ingress, Egress]
  egress:
  - to: [{podSelector: {matchLabels: {trilby.dev/bound-to: shop}}}]
  - to: [{podSelector: {matchLabels: {trilby.dev/instance: shop}}}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
spec:
  maxUnavailable: 1
  selector: {matchLabels: {trilby.dev/instance: shop}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
spec:
  scaleTargetRef: {apiVersion: trilby.dev/v1alpha1, kind: SharedInstance, name: shop}
  maxReplicas: 2
