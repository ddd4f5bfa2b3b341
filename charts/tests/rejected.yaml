# Values that the chart must reject, each with a part of the expected error message.

- values:
    global: {ha: {podAntiAffinityPolicy: sometimes}}
  error: "/global/ha/podAntiAffinityPolicy"

- values:
    global: {registry: ghcr.io/dapr, tag: 1.14.4}
  error: "cannot run: global.registry, global.tag. Remove them"

- values:
    dapr_sidecar_injector: {sidecarDefaults: {dapr.io/app-id: shop}}
  error: "this annotation works only in pod templates"

- values:
    dapr_placement: {replicaCount: 2}
  error: "use an odd number such as 3"

- values:
    dapr_sidecar_injector: {webhookFailurePolicy: Maybe}
  error: "/dapr_sidecar_injector/webhookFailurePolicy"

- values:
    global: {actors: {serviceName: other}}
  error: "set global.actors.serviceAddress"

- values:
    global: {reminders: {serviceName: other}}
  error: "set global.reminders.serviceAddress"

- values:
    dapr_sentry: {tls: {root: {certPEM: "-----BEGIN CERTIFICATE-----"}}}
  error: "must be set together: set all three or none"

- values:
    dapr_placement: {keepAliveTime: 20s}
  error: "a duration from 1s to 10s"

- values:
    dapr_sidecar_injector: {sidecarDefaults: {trilby.dev/mode: shared-deployment}}
  error: "dapr_sidecar_injector.sidecarDefaults must not contain trilby.dev/mode: set global.sharedInstances.defaultMode instead"

- values:
    global: {scheduler: {enabled: true, placement: {enabled: true}}}
  error: "set it to false"

- values:
    global: {sidecarRollouts: {enabled: true}}
  error: "set dapr_sidecar_injector.shutdownDelaySeconds to 25"

- values:
    dapr_sidecar_injector: {allowedServiceAccounts: deployer}
  error: "namespace:name of service accounts"

- values:
    dapr_sidecar_injector: {image: {name: daprd}}
  error: "Trilby publishes no sidecar image"

- values:
    dapr_sidecar_injector: {sidecarRunAsNonRoot: false, sidecarRunAsUser: 1000}
  error: "sidecarRunAsNonRoot is false"

- values:
    dapr_sidecar_injector: {sidecarRunAsUser: 0}
  error: "sidecarRunAsNonRoot is true"

- values:
    dapr_scheduler: {etcdSpaceQuota: lots}
  error: "a size such as 8Gi"

- values:
    global: {strictValues: true}
    dapr_operator: {watchIntervall: 1m}
  error: "these values have no effect: dapr_operator.watchIntervall."

- values:
    dapr_operator: {watchInterval: sometimes}
  error: "/dapr_operator/watchInterval"

- values:
    global: {daprControlPlaneOs: windows}
  error: "/global/daprControlPlaneOs"

- values:
    global: {mtls: {enabled: "yes"}}
  error: "/global/mtls/enabled"

- values:
    global: {ha: {replicaCount: three}}
  error: "/global/ha/replicaCount"

- values:
    dapr_scheduler: {backups: {keep: 0}}
  error: "/dapr_scheduler/backups/keep"

- values:
    dapr_scheduler: {replicaCount: 2}
  error: "must be 1, 3 or 5"

- values:
    dapr_scheduler: {postgres: {secretName: jobs}, replicaCount: 0}
  error: "/dapr_scheduler/replicaCount"

- values:
    dapr_scheduler: {postgres: {secretName: jobs}, etcdEmbed: false}
  error: "remove dapr_scheduler.etcdEmbed"

- values:
    dapr_scheduler: {postgres: {secretName: jobs}, etcdClientPasswordSecret: etcd}
  error: "remove dapr_scheduler.etcdClientPasswordSecret"

- values:
    dapr_scheduler: {postgres: {secretName: jobs}, cluster: {inMemoryStorage: true}}
  error: "remove dapr_scheduler.cluster.inMemoryStorage"

- values:
    dapr_scheduler: {postgres: {secretName: jobs}, overrideBroadcastHostPort: "jobs.example:443"}
  error: "gives all replicas one address"

- values:
    dapr_scheduler: {postgres: {caSecretName: jobs-ca}}
  error: "is set without a database"

- values:
    global: {labels: {app: dapr}}
  error: "the label app is set in global.labels"

- values:
    global: {k8sLabels: {app: dapr}}
  error: "the label app is set in global.k8sLabels"

- values:
    global: {ipFamilyPolicy: SingleStack, ipFamilies: [IPv4, IPv6]}
  error: "remove the second entry"

- values:
    global: {ipFamilies: [IPv4, IPv6]}
  error: "set the policy to PreferDualStack"

- values:
    dapr_rbac: {admissionPolicies: {enabled: false}}
  error: "only admission policies confine the shared instances controller"

- values:
    global: {sharedInstances: {apiKeys: true}}
    dapr_shared: {gateway: {name: public, namespace: gateways, hostname: "{appId}--{namespace}.example.com"}}
  error: "set dapr_shared.gateway.sectionName"
