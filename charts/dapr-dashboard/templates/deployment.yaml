{{- if not (or .Values.portForward.enabled .Values.login.tlsSecret) }}
{{- fail "portForward.enabled=false leaves no way to open the console: set login.tlsSecret" }}
{{- end }}
{{- $prometheus := .Values.prometheus }}
{{- if and (or $prometheus.url $prometheus.secret) (not (regexMatch "^https?://" ($prometheus.url | default ""))) }}
{{- fail "to read history from Prometheus, set prometheus.url (http://... or https://...)" }}
{{- end }}
{{- $secrets := dict }}
{{- range $volume, $secret := dict "tls" .Values.login.tlsSecret "prometheus" $prometheus.secret }}
{{- if $secret }}{{ $_ := set $secrets $volume $secret }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  # `dapr dashboard -k` looks for a pod whose name has this prefix, and forwards its port 8080.
  name: dapr-dashboard
  namespace: {{ .Release.Namespace }}
  labels:
    # `dapr status -k` finds the console by this label.
    app: dapr-dashboard
    app.kubernetes.io/version: {{ .Chart.AppVersion }}
spec:
  replicas: 1
  selector:
    matchLabels:
      app: dapr-dashboard
  template:
    metadata:
      labels:
        app: dapr-dashboard
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
    spec:
      serviceAccountName: dapr-dashboard
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: dapr-dashboard
          {{- $registry := dig "registry" .Values.image.registry (.Values.global | default dict) }}
          image: {{ printf "%s/%s:%s" $registry .Values.image.name (.Values.image.tag | default .Chart.AppVersion) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - console
            - --in-cluster
            - --name={{ .Values.clusterName }}
            {{- if .Values.login.tlsSecret }}
            - --tls-certificate=/tls/tls.crt
            - --tls-key=/tls/tls.key
            - --base-path={{ .Values.ingress.path }}
            {{- end }}
            {{- if not .Values.portForward.enabled }}
            - --login-only
            {{- end }}
            {{- with $prometheus.url }}
            - --prometheus-url={{ . }}
            {{- if $prometheus.secret }}
            - --prometheus-credentials=/prometheus
            {{- end }}
            {{- end }}
          ports:
            # Port 8080 is not listed, because it listens only on loopback, for kubectl
            # port-forward.
            - name: healthz
              containerPort: 8081
            - name: metrics
              containerPort: 9090
            {{- if .Values.login.tlsSecret }}
            - name: login
              containerPort: 8443
            {{- end }}
          livenessProbe:
            httpGet:
              path: /livez
              port: healthz
            # /livez fails 10 s after a stall begins, so the kubelet restarts the container within
            # 30 s.
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
            terminationGracePeriodSeconds: 2
          readinessProbe:
            httpGet:
              path: /healthz
              port: healthz
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          {{- if $secrets }}
          volumeMounts:
            {{- range $volume, $_ := $secrets }}
            - name: {{ $volume }}
              mountPath: /{{ $volume }}
              readOnly: true
            {{- end }}
      volumes:
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret:
            secretName: {{ $secret }}
        {{- end }}
          {{- end }}
