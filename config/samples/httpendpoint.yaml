# An HTTP service outside the cluster that the teller app can invoke under the name `rates`.
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata:
  name: rates
spec:
  baseUrl: https://rates.example.com/v2
  headers:
    - name: Accept-Language
      value: en
    - name: Authorization
      secretKeyRef:
        name: rates
        key: token
  clientTLS:
    rootCA:
      secretKeyRef:
        name: rates
        key: ca.crt
    renegotiation: Never
scopes:
  - teller
