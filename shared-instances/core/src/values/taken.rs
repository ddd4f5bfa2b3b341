//! Maps each value of the Dapr Shared chart to a field of the `SharedInstance` spec.

use serde_json::{Map, Value, json};

use super::{Values, ValuesError, invalid};

/// Chart values that become annotations, as (chart key, annotation, chart default). The default is
/// listed only if it differs from the default for sidecars.
const SETTINGS: [(&str, &str, Option<&str>); 13] = [
    ("shared.log.level", "dapr.io/log-level", None),
    ("shared.log.json", "dapr.io/log-as-json", Some("true")),
    ("shared.daprd.config", "dapr.io/config", None),
    (
        "shared.daprd.internalGrpcPort",
        "dapr.io/internal-grpc-port",
        None,
    ),
    (
        "shared.daprd.metrics.enabled",
        "dapr.io/enable-metrics",
        None,
    ),
    ("shared.daprd.metrics.port", "dapr.io/metrics-port", None),
    (
        "shared.daprd.apiLogging.enabled",
        "dapr.io/enable-api-logging",
        Some("true"),
    ),
    (
        "shared.daprd.appHealth.enabled",
        "dapr.io/enable-app-health-check",
        None,
    ),
    (
        "shared.daprd.appHealth.path",
        "dapr.io/app-health-check-path",
        None,
    ),
    // The chart's values.yaml documents the key above, but its template reads this one.
    (
        "shared.daprd.appHealth.checkPath",
        "dapr.io/app-health-check-path",
        None,
    ),
    (
        "shared.daprd.appHealth.probeInterval",
        "dapr.io/app-health-probe-interval",
        None,
    ),
    (
        "shared.daprd.appHealth.probeTimeout",
        "dapr.io/app-health-probe-timeout",
        None,
    ),
    (
        "shared.daprd.appHealth.threshold",
        "dapr.io/app-health-threshold",
        None,
    ),
];

const ADDRESSES: &str =
    "the shared-instances controller configures the connection to the control plane";
const IMAGE: &str = "shared instances use the same image as sidecars; to use a different one, set \
     dapr.io/sidecar-image in spec.annotations";
const INIT: &str = "the init container is no longer used, and the CA key never leaves sentry";
const PORTS: &str = "apps always reach shared instances on ports 3500 and 50001";
const TOKENS: &str = "the shared-instances controller generates and rotates API tokens; to use your own, set \
     dapr.io/api-token-secret in spec.annotations to the name of its Secret";
const APP_TOKEN: &str = "the shared-instances controller generates the app token; to use your own, set \
     dapr.io/app-token-secret in spec.annotations to the name of its Secret";
const NAMES: &str = "all object names are derived from the app ID";
const SECURITY: &str = "shared instances already meet the restricted Pod Security Standard";

/// Chart keys that have no equivalent in a `SharedInstance`, each with the warning to show.
const UNSUPPORTED: [(&str, &str); 34] = [
    ("shared.controlPlane.namespace", ADDRESSES),
    ("shared.controlPlane.trustDomain", ADDRESSES),
    ("shared.controlPlane.operatorAddress", ADDRESSES),
    ("shared.controlPlane.placementServerAddress", ADDRESSES),
    ("shared.controlPlane.sentryAddress", ADDRESSES),
    ("shared.controlPlane.operator.address", ADDRESSES),
    ("shared.controlPlane.operator.port", ADDRESSES),
    ("shared.controlPlane.sentry.address", ADDRESSES),
    ("shared.controlPlane.sentry.port", ADDRESSES),
    ("shared.controlPlane.placementServer.address", ADDRESSES),
    ("shared.controlPlane.placementServer.port", ADDRESSES),
    ("shared.scheduler.address", ADDRESSES),
    (
        "shared.serviceAccount.annotations",
        "create the service account with these annotations yourself, and set \
         spec.serviceAccountName",
    ),
    ("shared.initContainer.image.registry", INIT),
    ("shared.initContainer.image.name", INIT),
    ("shared.initContainer.image.tag", INIT),
    ("shared.initContainer.image.pullPolicy", INIT),
    ("shared.initContainer.token", APP_TOKEN),
    (
        "shared.daprd.serviceAccountIdentityToken.audience",
        ADDRESSES,
    ),
    ("shared.daprd.app.token", APP_TOKEN),
    ("shared.daprd.token", TOKENS),
    ("shared.daprd.httpPort", PORTS),
    ("shared.daprd.grpcPort", PORTS),
    ("shared.daprd.publicPort", PORTS),
    (
        "shared.daprd.listenAddresses",
        "daprd listens on loopback, behind the proxy",
    ),
    ("shared.daprd.image.registry", IMAGE),
    ("shared.daprd.image.name", IMAGE),
    ("shared.daprd.image.tag", IMAGE),
    ("shared.daprd.image.pullPolicy", IMAGE),
    (
        "shared.daprd.mtls.enabled",
        "shared instances use mTLS if the cluster's sidecars do",
    ),
    ("podSecurityContext", SECURITY),
    ("securityContext", SECURITY),
    ("nameOverride", NAMES),
    ("fullnameOverride", NAMES),
];

// === impl Values ===

impl Values {
    /// Builds the `SharedInstance` spec from all chart values that have an equivalent.
    pub(super) fn spec(&mut self) -> Result<Value, ValuesError> {
        let mut spec = json!({});
        self.strategy(&mut spec)?;
        self.app(&mut spec)?;
        self.account(&mut spec)?;
        self.scheduling(&mut spec)?;
        if let Some(type_) = self.text("shared.service.type")? {
            let known = ["ClusterIP", "NodePort", "LoadBalancer"].contains(&type_.as_str());
            if !known {
                let expected = "ClusterIP, NodePort or LoadBalancer";
                return Err(invalid("shared.service.type", &type_.into(), expected));
            }
            spec["service"] = json!({"type": type_});
        }
        self.annotations(&mut spec)?;
        Ok(spec)
    }

    /// Removes all values that have no equivalent, and records a warning for each non-empty one.
    pub(super) fn drop_unsupported(&mut self) {
        for (key, reason) in UNSUPPORTED {
            let taken = self.take(key);
            if taken.is_some_and(|value| !is_empty(&value)) {
                self.warn(key, reason);
            }
        }
    }

    fn strategy(&mut self, spec: &mut Value) -> Result<(), ValuesError> {
        let replicas = self.number("shared.deployment.replicas")?;
        let strategy = self.text("shared.strategy")?;
        match strategy.as_deref() {
            None | Some("daemonset") => {
                spec["strategy"] = "DaemonSet".into();
                if replicas.is_some() {
                    let reason = "ignored because a DaemonSet runs one pod on each node";
                    self.warn("shared.deployment.replicas", reason);
                }
            }
            Some("deployment") => {
                spec["strategy"] = "Deployment".into();
                spec["replicas"] = replicas.unwrap_or(1).into();
            }
            Some(other) => {
                let value = other.into();
                return Err(invalid(
                    "shared.strategy",
                    &value,
                    "daemonset or deployment",
                ));
            }
        }
        Ok(())
    }

    /// Converts the app's host, port and protocol. Without a port, daprd has no app to call.
    fn app(&mut self, spec: &mut Value) -> Result<(), ValuesError> {
        const PORT: &str = "shared.remotePort";
        let host = self.text("shared.remoteURL")?;
        let port = self.number(PORT)?.unwrap_or_default();
        let protocol = self.text("shared.daprd.app.protocol")?;
        if let Some(protocol) = &protocol
            && !["http", "https", "grpc", "grpcs", "h2c"].contains(&protocol.as_str())
        {
            let expected = "http, https, grpc, grpcs or h2c";
            return Err(invalid(
                "shared.daprd.app.protocol",
                &protocol.as_str().into(),
                expected,
            ));
        }
        if !(0..=65535).contains(&port) {
            return Err(invalid(
                PORT,
                &port.into(),
                "a port from 1 to 65535, or 0 for no app",
            ));
        }
        match host {
            Some(host) if port > 0 => {
                spec["app"] = json!({"host": self.host(&host), "port": port});
                if let Some(protocol) = protocol {
                    spec["app"]["protocol"] = protocol.into();
                }
            }
            Some(_) => self.warn(
                "shared.remoteURL",
                "ignored because daprd calls no app without shared.remotePort",
            ),
            None if port > 0 => {
                self.warn(
                    PORT,
                    "used as the port of the bound pods because shared.remoteURL is not set",
                );
                spec["app"] = json!({"port": port});
            }
            None => {}
        }
        Ok(())
    }

    /// Extracts the host from `shared.remoteURL`. The value may be a full URL, as in the chart's
    /// own tests. daprd cannot use a full URL, so only the host is kept.
    fn host(&mut self, text: &str) -> String {
        const KEY: &str = "shared.remoteURL";
        let host = text.split_once("://").map_or(text, |(_, rest)| rest);
        let host = host.split('/').next().unwrap_or_default();
        if host != text {
            self.warn(KEY, format!("converted to the host {host:?}"));
        }
        let advice = "all requests go to this host; to balance them across the app's pods and keep each \
             actor on one pod, replace spec.app.host with a spec.app.selector that matches those \
             pods";
        self.warn(KEY, advice);
        host.to_owned()
    }

    fn account(&mut self, spec: &mut Value) -> Result<(), ValuesError> {
        const NAME: &str = "shared.serviceAccount.name";
        let create = self.flag("shared.serviceAccount.create")?.unwrap_or(true);
        match self.text(NAME)? {
            Some(_) if create => self.warn(NAME, NAMES),
            Some(name) => spec["serviceAccountName"] = name.into(),
            None if create => {}
            None => spec["serviceAccountName"] = "default".into(),
        }
        Ok(())
    }

    fn scheduling(&mut self, spec: &mut Value) -> Result<(), ValuesError> {
        if let Some(nodes) = self.object("shared.scheduling.nodeSelector")? {
            spec["nodeSelector"] = nodes.into();
        }
        if let Some(affinity) = self.object("affinity")? {
            spec["affinity"] = affinity.into();
        }
        let list = |value: &Value| value.as_array().cloned();
        let secrets = self.parsed("imagePullSecrets", "a list", list)?;
        if let Some(secrets) = secrets {
            spec["imagePullSecrets"] = secrets.into();
        }
        let tolerations = self.parsed("tolerations", "a list", list)?;
        spec["tolerations"] = tolerations.unwrap_or_else(control_plane_tolerations).into();
        Ok(())
    }

    fn annotations(&mut self, spec: &mut Value) -> Result<(), ValuesError> {
        let mut settings = Map::new();
        for (key, annotation, default) in SETTINGS {
            let value = self.parsed(key, "a string, a number or a boolean", scalar)?;
            let value = value.filter(|text| !text.is_empty());
            if let Some(value) = value.or_else(|| default.map(str::to_owned)) {
                settings.insert(annotation.to_owned(), value.into());
            }
        }
        let grace = self.number("shared.daprd.gracefulShutdownSeconds")?;
        if let Some(seconds) = grace.filter(|seconds| *seconds >= 0) {
            let seconds = seconds.to_string();
            settings.insert(
                "dapr.io/graceful-shutdown-seconds".to_owned(),
                seconds.into(),
            );
        }
        let mut others = Map::new();
        for (key, value) in self.object("podAnnotations")?.unwrap_or_default() {
            let target = if key.starts_with("dapr.io/") {
                &mut settings
            } else {
                &mut others
            };
            target.insert(key, value);
        }
        spec["annotations"] = settings.into();
        if !others.is_empty() {
            spec["podAnnotations"] = others.into();
        }
        Ok(())
    }
}

/// Returns the chart's default tolerations, which allow scheduling on control plane nodes.
fn control_plane_tolerations() -> Vec<Value> {
    let toleration = |key: &str| json!({"key": key, "operator": "Exists", "effect": "NoSchedule"});
    vec![
        toleration("node-role.kubernetes.io/control-plane"),
        toleration("node-role.kubernetes.io/master"),
    ]
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(flag) => Some(flag.to_string()),
        _ => None,
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(map) => map.is_empty(),
        _ => false,
    }
}
