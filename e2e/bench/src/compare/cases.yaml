# The pods that are sent to both injectors, and the intended differences between the results.
#
# Each group starts from the base pod, which has one container and the app ID app1. The group adds
# its `annotations` (keys omit the dapr.io/ prefix) and applies `pod` as a merge patch. Each value
# in `each` produces a separate pod.

objects:
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: default}}
  - {apiVersion: v1, kind: Namespace, metadata: {name: components}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: components}}
  - {apiVersion: v1, kind: Namespace, metadata: {name: shared-volume}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: shared-volume}}
  - {apiVersion: v1, kind: Namespace, metadata: {name: "null-container"}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: "null-container"}}
  - apiVersion: dapr.io/v1alpha1
    kind: Component
    metadata: {name: k1, namespace: components, annotations: {dapr.io/component-container: '{"image":"i1"}'}}
    spec: {type: state.a, version: v1, metadata: []}
  - apiVersion: dapr.io/v1alpha1
    kind: Component
    metadata:
      name: k2
      namespace: components
      annotations:
        dapr.io/component-container: '{"image":"i2","name":"n2","env":[{"name":"A","value":"1"}],"volumeMounts":[{"name":"q","mountPath":"/q"}]}'
    scopes: [app1]
    spec: {type: state.a, version: v1, metadata: []}
  - apiVersion: dapr.io/v1alpha1
    kind: Component
    metadata: {name: k3-same-image, namespace: components, annotations: {dapr.io/component-container: '{"image":"i1"}'}}
    spec: {type: state.a, version: v1, metadata: []}
  - apiVersion: dapr.io/v1alpha1
    kind: Component
    metadata: {name: k4-of-another, namespace: components, annotations: {dapr.io/component-container: '{"image":"i4"}'}}
    scopes: [other]
    spec: {type: state.a, version: v1, metadata: []}
  - apiVersion: dapr.io/v1alpha1
    kind: Component
    metadata: {name: k5-no-json, namespace: components, annotations: {dapr.io/component-container: 'bad'}}
    spec: {type: state.a, version: v1, metadata: []}
  - apiVersion: dapr.io/v1alpha1
    kind: Component
    metadata: {name: k6-no-container, namespace: components}
    spec: {type: state.a, version: v1, metadata: []}
  - apiVersion: dapr.io/v1alpha1
    kind: Component
    metadata:
      name: k1
      namespace: shared-volume
      annotations: {dapr.io/component-container: '{"image":"i1","volumeMounts":[{"name":"q","mountPath":"/q"}]}'}
    spec: {type: state.a, version: v1, metadata: []}
  - apiVersion: dapr.io/v1alpha1
    kind: Component
    metadata:
      name: k2
      namespace: shared-volume
      annotations: {dapr.io/component-container: '{"image":"i2","volumeMounts":[{"name":"q","mountPath":"/q"}]}'}
    spec: {type: state.a, version: v1, metadata: []}
  - apiVersion: dapr.io/v1alpha1
    kind: Component
    metadata: {name: k1, namespace: "null-container", annotations: {dapr.io/component-container: 'null'}}
    spec: {type: state.a, version: v1, metadata: []}

groups:
  # Each annotation in isolation, first with typical values and then with unusual ones.
  - each:
      enabled: ["true", "True", "TRUE", "yes", "1", " true", "true ", "on", "false", ""]
      app-id: [a, "1", app-2, xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx,
               xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx, "", A, a_b, a-, -a, a.b, " a", "ä"]
      app-port: ["3000", "65535", "0", "-1", "+5", "010", "0x10", "1_000", " 3000", "3000.0", "70000", abc, "",
                 "4294967297", "9223372036854775807", "9223372036854775808"]
      app-protocol: [http, grpc, https, grpcs, h2c, HTTPS, GRPC, "", " http", ftp]
      app-ssl: ["true", "1", "no", "", nonsense]
      app-channel-address: [1.2.3.4, localhost, ""]
      app-max-concurrency: ["5", "-1", "0", x, "", "4294967297"]
      config: [tracing, ""]
      log-level: [debug, info, warn, error, fatal, WARN, "", loud]
      log-as-json: ["true", y, "0", ""]
      enable-api-logging: ["true", "false", "1", odd, ""]
      enable-profiling: ["on", "off", "t"]
      enable-metrics: ["true", "false", "yes", "no", "0", ""]
      metrics-port: ["9095", "0", x, "4294967297"]
      enable-debug: ["true", "1", "2", "false"]
      debug-port: ["41000", x]
      grpc-port: ["60001", "0", "-5", x]
      internal-grpc-port: ["60002", "0", "y"]
      sidecar-listen-addresses: [0.0.0.0, "[::]", ""]
      env: ["A=1", "A=1,B=2", "A=1, B=x,y,C= z", A, "=1", "A=,B=1", "OTEL=a.b=1,c.d=2,X=3", "OTEL=a=1,c=2", "A=1,\n B=2",
            "SSL_CERT_DIR=/c", "A b=1,C=2", " , A=1", "A=1,B", "Ä=1,B=2", "A=1,Ä=2", "A=\"x,B=y\"", "A=1,A=2", ",", "", "_A=1,_=2",
            "A=1,2B=3", "A==", "NAMESPACE=other", "A=1,\u00a0B=2", "A=1\u00a0", "A=<&>"]
      env-from-secret: [A=s, "A=s:k", "A=s:k:x", "A= s : k ,B=", "A=:k", "A=s:", A, "", "A=s,A=t"]
      api-token-secret: [tokens, ""]
      app-token-secret: [tokens, ""]
      sidecar-image: ["example.com/daprd:1", ""]
      sidecar-cpu-request: [100m, "1", "1.5", "0.1", 1e3, 2E, "0", 1500m, 1n, "1.5m", x, "1 ", "", "+1", "-1", 1k, 1_0, "1e", 1Ki]
      sidecar-cpu-limit: ["1", 1000m, "100000", "-1", 1n, 1u, "0.0000000001", ""]
      sidecar-memory-request: [128Mi, 0.5Gi, 1.5Ki, "1025", "1024", 0.1Gi, 1023Ki, 1Ei, "999999999999999999999", 64M, ""]
      sidecar-memory-limit: [1G, 1024Mi, 12e2, 1E3, 1e-3, "1500", ".5", "5.", 1.5Mi, 100Ei, "0", 0Gi, 1m, 1e400, "9223372036854775807",
                             "9223372036854775808", 8Ei, 7Ei, 1mi, 1KB, "1e+3", "-0", "00012", "0.000"]
      sidecar-liveness-probe-delay-seconds: ["1", "0", "-1", x]
      sidecar-liveness-probe-timeout-seconds: ["2", ""]
      sidecar-liveness-probe-period-seconds: ["20", "0"]
      sidecar-liveness-probe-threshold: ["7", "1.5"]
      sidecar-readiness-probe-delay-seconds: ["4", x]
      sidecar-readiness-probe-timeout-seconds: ["5", "-2"]
      sidecar-readiness-probe-period-seconds: ["6", "0"]
      sidecar-readiness-probe-threshold: ["9", x]
      sidecar-seccomp-profile-type: [RuntimeDefault, Unconfined, "", Nonsense]
      http-max-request-size: ["4", "-1", x]
      max-body-size: [4Mi, "", zz]
      http-read-buffer-size: ["4", x]
      read-buffer-size: [4Ki, "", zz]
      graceful-shutdown-seconds: ["5", "0", "-10", x, "4294967297"]
      block-shutdown-duration: [5s, 1m30s, "", x]
      disable-builtin-k8s-secret-store: ["true", f, ""]
      enable-app-health-check: ["true", "false", "1"]
      app-health-check-path: [/x, ""]
      app-health-probe-interval: ["1", x]
      app-health-probe-timeout: ["200", x]
      app-health-threshold: ["1", x]
      app-binding-options-timeout: [30s, "", x]
      unix-domain-socket-path: [/sockets, ""]
      volume-mounts: ["v:/x", "gone:/x", ""]
      volume-mounts-rw: ["v:/x", v]
      placement-host-address: ["a:1", "a:1,b:2", "", "''", "\"\"", "  ", "'\" a:1 \"'", " 'a:1' "]
      actors-disseminate-timeout: [3s, "", x]
      scheduler-host-address: ["a:1", "", "''", "' b '", "\" \""]
      disable-init-endpoints: [x, "", metadata]
      sentry-request-jwt-audiences: ["a,b", a, ""]
      inject-pluggable-components: ["true", "false"]
      pluggable-components: [main, nope, ""]
      pluggable-components-sockets-folder: [/o, ""]
      enable-native-sidecar: ["true", "1", "false", ""]
      component-container: ['{"image":"i"}', bad]
      sidecar-svc-annotations: ["a=b", ""]

  # Annotations that depend on another annotation or on a field of the pod.
  - called: health check on
    annotations: {enable-app-health-check: "true"}
    each:
      app-health-check-path: [/h, h, "", "/a?b=c"]
      app-health-probe-interval: ["1", "0", "-1", x]
      app-health-probe-timeout: ["200", x, "4294967297"]
      app-health-threshold: ["4", "4294967300"]
  - called: metrics off
    annotations: {enable-metrics: "false"}
    each: {metrics-port: ["9095", x]}
  - called: debugger on
    annotations: {enable-debug: "true"}
    each: {debug-port: ["41000", "0", x], enable-native-sidecar: ["true"], app-port: ["3000"]}
  - called: app over TLS
    annotations: {app-ssl: "true"}
    each: {app-protocol: [http, grpc, https, grpcs, h2c, "", HTTP, ftp]}
  - called: two containers and two volumes
    pod: &volumes
      spec:
        volumes: [{name: v, emptyDir: {}}, {name: w, emptyDir: {}}]
        containers:
          - {name: comp, image: c, env: [{name: X, value: "1"}], volumeMounts: [{name: v, mountPath: /s}]}
          - {name: main, image: a}
    each:
      volume-mounts: ["v:/x", "v:/x, w:/y", "v:/x:rw", "gone:/x", " v : /x ", "v:", ":/x", ",v:/x,", "v:/x,v:/x2"]
      volume-mounts-rw: ["v:/x", "v:/x,w:/y", v, "gone:/x,v:/x"]
      unix-domain-socket-path: [/s, /t, "", relative]
      pluggable-components: [comp, "comp,main", "comp, main", nope, " comp", "", "comp,comp"]
  - called: two containers and two volumes, both kinds of mounts
    pod: *volumes
    annotations: {volume-mounts: "v:/x", volume-mounts-rw: "w:/y", unix-domain-socket-path: /u}
  - called: declared component with a socket folder
    pod: *volumes
    annotations: {pluggable-components: comp}
    each: {pluggable-components-sockets-folder: [/o, ""], unix-domain-socket-path: [/s, /t], env: ["DAPR_COMPONENTS_SOCKETS_FOLDER=/o"]}
  - called: declared component as native sidecar
    pod: *volumes
    annotations: {pluggable-components: comp, enable-native-sidecar: "true"}
  - called: many variables
    annotations: {env: "A=1", env-from-secret: "B=s", api-token-secret: x, app-token-secret: y}
  - called: many settings combined
    annotations:
      app-port: "8080"
      app-protocol: grpc
      config: tracing
      log-level: debug
      log-as-json: "true"
      enable-api-logging: "false"
      app-max-concurrency: "10"
      sidecar-cpu-request: 100m
      sidecar-cpu-limit: "1"
      sidecar-memory-request: 64Mi
      sidecar-memory-limit: 256Mi
      graceful-shutdown-seconds: "30"
      block-shutdown-duration: 10s
      max-body-size: 8Mi
      disable-builtin-k8s-secret-store: "true"
      placement-host-address: "placement:50005"
      sidecar-listen-addresses: 0.0.0.0
  - called: one bad quantity of four
    annotations: {sidecar-cpu-limit: "1", sidecar-memory-limit: 128Mi, sidecar-memory-request: 64Mi}
    each: {sidecar-cpu-request: [bad, ""]}

  # Pluggable components that are declared by Components in the pod's namespace.
  - called: components
    namespace: components
    annotations: {inject-pluggable-components: "true"}
    pod: &volume {spec: {volumes: [{name: v, emptyDir: {}}]}}
    each:
      app-id: [app1, other, third]
      unix-domain-socket-path: [/s]
      pluggable-components: [main]
      pluggable-components-sockets-folder: [/o, ""]
  - called: components in a pod that has their volume
    namespace: components
    annotations: {inject-pluggable-components: "true"}
    pod: {spec: {volumes: [{name: q, emptyDir: {}}]}}
  - called: components not requested
    namespace: components
  - called: components in a pod without volumes
    namespace: components
    annotations: {inject-pluggable-components: "true"}
  - called: components and a socket in a pod without volumes
    namespace: components
    annotations: {inject-pluggable-components: "true", unix-domain-socket-path: /s}
  - called: components with a native sidecar
    namespace: components
    annotations: {inject-pluggable-components: "true", enable-native-sidecar: "true"}
    pod: *volume
  - called: components that share a new volume
    namespace: shared-volume
    annotations: {inject-pluggable-components: "true"}
    pod: *volume
  - called: component that is null
    namespace: "null-container"
    annotations: {inject-pluggable-components: "true"}
    pod: *volume

  # Pods with different metadata and specs.
  - called: pod without labels
    pod: {metadata: {labels: null}}
  - called: pod with empty labels
    pod: {metadata: {labels: {}}}
  - called: pod with the injector's labels
    pod: {metadata: {labels: {dapr.io/app-id: x, dapr.io/sidecar-injected: "false", dapr.io/metrics-enabled: x}}}
  - called: pod without name and app-id
    annotations: {app-id: null}
    pod: {metadata: {name: null, generateName: p-}}
  - called: pod without app-id
    annotations: {app-id: null}
  - called: pod without app-id whose name is not a DNS label
    annotations: {app-id: null}
    pod: {metadata: {name: a.b}}
  - called: pod without annotations
    pod: {metadata: {annotations: null}}
  - called: pod without containers
    pod: {spec: {containers: []}}
  - called: pod with init containers
    pod: &init {spec: {initContainers: [{name: i, image: i, env: [{name: X, value: "1"}]}, {name: j, image: j, restartPolicy: Always}]}}
  - called: pod with init containers, native
    annotations: {enable-native-sidecar: "true"}
    pod: *init
  - called: native sidecar with two containers and volumes
    annotations: {enable-native-sidecar: "true", unix-domain-socket-path: /t, volume-mounts: "v:/x"}
    pod: *volumes
  - called: pod already has daprd
    pod: {spec: {containers: [{name: main, image: a}, {name: daprd, image: d}]}}
  - called: pod already has daprd as an init container
    pod: {spec: {initContainers: [{name: daprd, image: d, restartPolicy: Always}]}}
  - called: pod already has daprd, and the app-id is invalid
    annotations: {app-id: "A_B"}
    pod: {spec: {containers: [{name: daprd, image: d}]}}
  - called: container already has the variables
    pod:
      spec:
        containers:
          - {name: a, image: a, env: [{name: DAPR_HTTP_PORT, value: "1"}]}
          - {name: b, image: b, env: []}
          - {name: c, image: c, env: [{name: APP_PROTOCOL, value: x}, {name: DAPR_GRPC_PORT, value: "2"}, {name: DAPR_HTTP_PORT, value: "3"}]}
  - called: container already mounts the socket
    annotations: {unix-domain-socket-path: /s}
    pod:
      spec:
        volumes: [{name: dapr-unix-domain-socket, emptyDir: {}}, {name: q, emptyDir: {}}]
        containers:
          - {name: a, image: a, volumeMounts: [{name: dapr-unix-domain-socket, mountPath: /t}]}
          - {name: b, image: b, volumeMounts: [{name: q, mountPath: /z}]}
          - {name: c, image: c, volumeMounts: [{name: q, mountPath: /s}]}
  - called: three containers
    pod: {spec: {containers: [{name: a, image: a}, {name: b, image: b, env: [{name: X, value: "1"}]}, {name: c, image: c}]}}
  - called: tolerated node
    pod: &virtual {spec: {tolerations: [{key: virtual, operator: Exists, effect: NoSchedule}]}}
  - called: tolerated node, debugger
    annotations: {enable-debug: "true"}
    pod: *virtual
  - called: toleration without operator
    pod: {spec: {tolerations: [{key: virtual, value: x, effect: NoSchedule}]}}
  - called: toleration of all taints
    pod: {spec: {tolerations: [{operator: Exists}]}}
  - called: toleration with matching tolerationSeconds
    pod: {spec: {tolerations: [{key: timed, operator: Exists, effect: NoExecute, tolerationSeconds: 60}]}}
  - called: toleration with different tolerationSeconds
    pod: {spec: {tolerations: [{key: timed, operator: Exists, effect: NoExecute, tolerationSeconds: 61}]}}
  - called: Windows
    pod: {spec: {os: {name: windows}, nodeSelector: {kubernetes.io/os: windows}}}
  - called: Windows with certificates
    annotations: {env: "SSL_CERT_DIR=C:\\certs"}
    pod: {spec: {os: {name: windows}}}
  - called: secured pod
    pod:
      spec:
        securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
        containers: [{name: main, image: a, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]
  - called: host network
    pod: {spec: {hostNetwork: true, containers: [{name: main, image: a, ports: [{containerPort: 8080, hostPort: 8080}]}]}}
  - called: pod with hooks and a grace period
    pod: &hooks
      spec:
        terminationGracePeriodSeconds: 60
        containers: [{name: main, image: a, lifecycle: {preStop: {exec: {command: [sleep, "5"]}}}}]
  - called: pod with hooks and a grace period, native
    annotations: {enable-native-sidecar: "true"}
    pod: *hooks
  - called: pod of a Job
    annotations: {app-id: job}
    pod: &job
      metadata:
        name: null
        generateName: job-
        ownerReferences: [{apiVersion: batch/v1, kind: Job, name: job, uid: "6a7d3f0e-2b1c-4d5e-8f90-a1b2c3d4e5f6", controller: true}]
      spec: {restartPolicy: Never}
  - called: pod of a Job, native
    annotations: {app-id: job, enable-native-sidecar: "true"}
    pod: *job
  - called: pod of a Job, native disabled
    annotations: {app-id: job, enable-native-sidecar: "false"}
    pod: *job
  - called: pod of a Job without app-id
    annotations: {app-id: null}
    pod: *job
  - called: pod of a StatefulSet
    annotations: {app-id: null, app-port: "80"}
    pod:
      metadata:
        name: db-0
        ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, uid: "6a7d3f0e-2b1c-4d5e-8f90-a1b2c3d4e5f6", controller: true}]
      spec:
        hostname: db-0
        volumes: [{name: data, persistentVolumeClaim: {claimName: data-db-0}}]
        containers: [{name: db, image: db, volumeMounts: [{name: data, mountPath: /data}]}]
  - called: pod with the API server's defaults
    annotations: {app-port: "8080", config: tracing}
    pod:
      metadata: {name: null, generateName: shop-7d9f6c5b8-, namespace: default, creationTimestamp: null}
      spec:
        serviceAccountName: default
        serviceAccount: default
        restartPolicy: Always
        terminationGracePeriodSeconds: 30
        dnsPolicy: ClusterFirst
        securityContext: {}
        schedulerName: default-scheduler
        priority: 0
        enableServiceLinks: true
        preemptionPolicy: PreemptLowerPriority
        tolerations:
          - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
          - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
        volumes:
          - name: kube-api-access-abcde
            projected:
              defaultMode: 420
              sources:
                - serviceAccountToken: {expirationSeconds: 3607, path: token}
                - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
        containers:
          - name: shop
            image: example.com/shop:1
            imagePullPolicy: IfNotPresent
            resources: {requests: {cpu: 100m}}
            ports: [{containerPort: 8080, protocol: TCP}]
            terminationMessagePath: /dev/termination-log
            terminationMessagePolicy: File
            volumeMounts: [{name: kube-api-access-abcde, readOnly: true, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}]

  # Different requesting users.
  - called: requested by the Deployment's controller
    user: {username: "system:serviceaccount:kube-system:replicaset-controller", groups: ["system:authenticated"]}
  - called: requested by the Job's controller
    user: {username: "system:serviceaccount:kube-system:job-controller", groups: ["system:authenticated"]}
  - called: requested by an allowed account
    user: {username: "system:serviceaccount:team-a:deployer"}
  - called: requested by another account
    user: {username: "system:serviceaccount:team-ab:deployer"}
  - called: requested by a kubelet
    user: {username: "system:node:n1", groups: ["system:nodes", "system:kubelet"]}
  - called: requested by an empty user
    user: {}
  - called: requested by another account with an invalid app-id
    user: {username: "system:serviceaccount:team-ab:deployer"}
    annotations: {app-id: "A_B"}

  # Injectors with non-default settings.
  - called: native by default
    injector: {environment: {NATIVE_SIDECAR_ENABLED: "true"}}
    each: {enable-native-sidecar: ["true", "false", ""], app-port: ["80"]}
  - called: hardened sidecars
    injector:
      environment:
        SIDECAR_DROP_ALL_CAPABILITIES: "true"
        SIDECAR_RUN_AS_USER: "1000"
        SIDECAR_RUN_AS_GROUP: "2000"
        SIDECAR_IMAGE_PULL_POLICY: IfNotPresent
        ENABLE_K8S_DOWNWARD_APIS: "yes"
    each:
      app-port: ["80"]
      env: ["A=1", "SSL_CERT_DIR=/c"]
      env-from-secret: [A=s]
      pluggable-components: [main]
      sidecar-seccomp-profile-type: [RuntimeDefault]
  - called: unrestricted sidecars
    injector:
      environment:
        SIDECAR_RUN_AS_NON_ROOT: "false"
        SIDECAR_READ_ONLY_ROOT_FILESYSTEM: "0"
        SIDECAR_IMAGE_PULL_POLICY: sometimes
        SIDECAR_IMAGE: example.com/other
        KUBE_CLUSTER_DOMAIN: example.org
        IGNORE_ENTRYPOINT_TOLERATIONS: "{}"
    each: {app-port: ["80"], env: ["SSL_CERT_DIR=/c"], sidecar-image: ["example.com/own"]}
  - called: no actors and no scheduler
    injector: {arguments: [-scheduler-enabled=false], environment: {ACTORS_ENABLED: "false"}}
    each: {app-port: ["80"], placement-host-address: ["a:1", ""], scheduler-host-address: ["a:1", ""]}
  - called: custom actor and reminder services
    injector:
      environment:
        ACTORS_SERVICE_NAME: own
        ACTORS_SERVICE_ADDRESS: "own-actors:1"
        REMINDERS_SERVICE_NAME: rem
        REMINDERS_SERVICE_ADDRESS: "own-reminders:2"
    each: {app-port: ["80"], placement-host-address: ["a:1", ""]}
  - called: custom placement address
    injector:
      environment:
        ACTORS_SERVICE_NAME: placement
        ACTORS_SERVICE_ADDRESS: "own-placement:1"
        DAPR_COMPONENT_SOCKETS_FOLDER: /sockets
    each: {app-port: ["80"], placement-host-address: ["a:1", ""], pluggable-components: [main],
           pluggable-components-sockets-folder: [/own]}

intended:
  - name: numbers beyond 32 bits
    reason: Dapr keeps the low 32 bits, so 4294967297 becomes port 1; Trilby ignores the value with a warning
    cases: ['app-port="4294967297"', 'metrics-port="4294967297"', 'health check on: app-health-probe-timeout="4294967297"',
            'health check on: app-health-threshold="4294967300"']
    at: [spec.containers.daprd.args, spec.containers.daprd.ports.dapr-metrics]
  - name: format of quantities
    reason: Dapr preserves some unusual formats; Trilby writes the same amount in canonical form
    cases: ['sidecar-cpu-request="+1"', 'sidecar-memory-limit="1E3"', 'sidecar-memory-limit="5."', 'sidecar-memory-limit="1e+3"',
            'sidecar-memory-limit="00012"']
    at: [spec.containers.daprd.resources]
  - name: extremely large quantities
    reason: Trilby supports quantities only up to 10^29, which is more than any host has
    cases: ['sidecar-memory-limit="1e400"']
    at: [spec.containers.daprd.resources.limits.memory]
  - name: Secret references without a name
    reason: Trilby writes the empty name and Dapr omits it, which is equivalent
    cases: ['env-from-secret="A=:k"', 'env-from-secret="A= s : k ,B="']
    at: [spec.containers.daprd.env.A.valueFrom.secretKeyRef.name, spec.containers.daprd.env.B.valueFrom.secretKeyRef.name]
  - name: tolerations with tolerationSeconds
    reason: Dapr compares the pointers to the durations, so such tolerations never match; Trilby compares the values
    cases: [toleration with matching tolerationSeconds]
    at: [spec.containers.daprd.args, spec.containers.daprd.command]
  - name: the pod's containers wait for a native sidecar
    reason: with Dapr, the containers start before daprd responds, so their first calls fail
    cases: ['enable-native-sidecar="true"', 'enable-native-sidecar="1"', "pod with init containers, native",
            "pod with hooks and a grace period, native", "pod of a Job, native",
            components with a native sidecar, 'native by default: app-port="80"', 'native by default: enable-native-sidecar="true"']
    at: [spec.initContainers.daprd.startupProbe]
  - name: component containers with a native sidecar
    reason: daprd discovers component sockets only at startup; Dapr starts these containers after daprd, and they keep a Job from completing
    cases: [components with a native sidecar]
    at: [spec.containers.k1, spec.containers.n2, spec.initContainers.k1, spec.initContainers.n2]
  - name: component containers are copied unchanged
    reason: Dapr adds an empty resources field; Trilby adds only the fields that the Component specifies
    cases: ['components: app-id="app1"', 'components: app-id="other"', 'components: app-id="third"',
            'components: pluggable-components="main"', 'components: pluggable-components-sockets-folder="/o"',
            'components: pluggable-components-sockets-folder=""', 'components: unix-domain-socket-path="/s"',
            components in a pod that has their volume, components in a pod without volumes,
            components and a socket in a pod without volumes, components that share a new volume]
    at: [spec.containers.k1.resources, spec.containers.k2.resources, spec.containers.n2.resources, spec.containers.k4-of-another.resources]
  - name: no volume is lost
    reason: in a pod without volumes, Dapr's volume for components replaces the volumes that Dapr has just added
    cases: [components and a socket in a pod without volumes]
    at: [spec.volumes]
  - name: no duplicate volumes
    reason: Dapr adds a volume once for each component container that mounts it, and the API server rejects that pod
    cases: [components that share a new volume]
    at: [spec.volumes]
  - name: no Linux settings on Windows
    reason: the API server rejects Dapr's pod because of its Linux-only security settings
    cases: [Windows, Windows with certificates]
    at: [spec.containers.daprd.securityContext]
  - name: no crash
    reason: Dapr aborts the request if a component container is null; Trilby skips the container with a warning
    cases: [component that is null]
    at: [response]
