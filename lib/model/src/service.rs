//! Builds the headless Service `<app-id>-dapr`. Sidecars use this Service to reach the daprd of
//! another app.

use std::collections::BTreeMap;

use crate::{enables_sidecar, knative, shared::INSTANCE};
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::Deserialize;
use serde_json::Value;

use crate::{APP_ID, ENABLED};

const HTTP_PORT: i32 = 80;
const HTTP_TARGET_PORT: i32 = 3500;
const GRPC_PORT: i32 = 50001;
/// Default port on which daprd receives calls from other daprd processes.
pub const INTERNAL_PORT: i32 = 50002;
/// Default port of daprd's metrics.
pub const METRICS_PORT: i32 = 9090;

/// The parts of a Dapr-enabled workload's spec that determine its `<app-id>-dapr` Service.
#[derive(Clone, Debug, PartialEq)]
pub struct WorkloadSpec {
    /// Labels that select the workload's pods.
    pub selector: BTreeMap<String, String>,
    /// The `dapr.io/...` annotations of the pod template.
    pub annotations: BTreeMap<String, String>,
}

/// Builds the headless Service for a workload's daprd containers. The caller sets the namespace and
/// the owner.
pub fn build(name: String, app_id: &str, spec: &WorkloadSpec, mtls: bool) -> Service {
    Service {
        metadata: ObjectMeta {
            name: Some(name),
            labels: Some([(ENABLED.to_owned(), "true".to_owned())].into()),
            annotations: Some(annotations(app_id, spec)),
            ..ObjectMeta::default()
        },
        spec: Some(ServiceSpec {
            cluster_ip: Some("None".to_owned()),
            selector: Some(spec.selector.clone()),
            ports: Some(ports(spec, mtls)),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

fn annotations(app_id: &str, spec: &WorkloadSpec) -> BTreeMap<String, String> {
    let mut annotations = BTreeMap::from([(APP_ID.to_owned(), app_id.to_owned())]);
    let metrics = spec.annotation("dapr.io/enable-metrics");
    if metrics.is_none_or(trilby_config::truthy) {
        let port = spec.port("dapr.io/metrics-port", METRICS_PORT).to_string();
        let scraping = [
            ("prometheus.io/probe", "true"),
            ("prometheus.io/scrape", "true"),
            ("prometheus.io/port", &port),
            ("prometheus.io/path", "/"),
        ];
        annotations.extend(scraping.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    for (key, value) in spec.service_annotations() {
        let annotation = annotations.entry(key.to_owned());
        annotation.or_insert_with(|| value.to_owned());
    }
    annotations
}

/// Returns the ports of the Service that [`build`] returns.
pub fn ports(spec: &WorkloadSpec, mtls: bool) -> Vec<ServicePort> {
    let grpc = spec.port("dapr.io/grpc-port", GRPC_PORT);
    let metrics = spec.port("dapr.io/metrics-port", METRICS_PORT);
    vec![
        port("dapr-http", HTTP_PORT, HTTP_TARGET_PORT, "http"),
        port("dapr-grpc", grpc, grpc, "grpc"),
        internal_port(spec, mtls),
        port("dapr-metrics", metrics, metrics, "http"),
    ]
}

/// Returns the port on which the workload's daprd receives calls from other apps.
pub fn internal_port(spec: &WorkloadSpec, mtls: bool) -> ServicePort {
    let number = spec.internal_port();
    let protocol = if mtls { "tls" } else { "grpc" };
    port("dapr-internal", number, number, protocol)
}

fn port(name: &str, port: i32, target: i32, protocol: &str) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        protocol: Some("TCP".to_owned()),
        port,
        target_port: Some(IntOrString::Int(target)),
        app_protocol: Some(protocol.to_owned()),
        ..ServicePort::default()
    }
}

// === impl WorkloadSpec ===

impl WorkloadSpec {
    /// Reads the `spec` of a workload. Returns `None` if Dapr is not enabled or the workload is a
    /// shared instance. The Service of a shared instance is created separately.
    pub fn read(spec: &Value) -> Option<Self> {
        let pods = &spec["template"]["metadata"];
        let mut annotations = string_map(&pods["annotations"]);
        annotations.retain(|key, _| key.starts_with("dapr.io/"));
        if pods["labels"][knative::REVISION].is_string() {
            let port = knative::missing_metrics_port(&annotations);
            annotations.extend(port.map(|(key, value)| (key.to_owned(), value)));
        }
        let is_enabled = annotations
            .get(ENABLED)
            .is_some_and(|value| enables_sidecar(value));
        (is_enabled && pods["labels"][INSTANCE].is_null()).then(|| Self {
            selector: string_map(&spec["selector"]["matchLabels"]),
            annotations,
        })
    }

    /// Returns the app ID annotation, or an empty string if it is not set.
    pub fn app_id(&self) -> &str {
        self.annotation(APP_ID).unwrap_or_default()
    }

    /// Returns true if the app has a port, so that daprd can pass invocations to it.
    pub fn has_app_port(&self) -> bool {
        self.annotation("dapr.io/app-port").is_some()
    }

    /// Returns the port on which daprd receives calls from other sidecars.
    pub fn internal_port(&self) -> i32 {
        self.port("dapr.io/internal-grpc-port", INTERNAL_PORT)
    }

    fn annotation(&self, key: &str) -> Option<&str> {
        let value = self.annotations.get(key).map(String::as_str);
        value.filter(|value| !value.is_empty())
    }

    /// Returns the port in annotation `key`. Returns `default` if the annotation is missing or is
    /// not a number. The injector warns about invalid values.
    fn port(&self, key: &str, default: i32) -> i32 {
        let port = self.annotation(key).and_then(|value| value.parse().ok());
        port.unwrap_or(default)
    }

    /// Parses the comma-separated `key=value` pairs of `dapr.io/sidecar-svc-annotations`. Malformed
    /// entries are skipped.
    fn service_annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        let text = self.annotation("dapr.io/sidecar-svc-annotations");
        text.unwrap_or_default()
            .split(',')
            .filter_map(|entry| entry.split_once('='))
            .map(|(key, value)| (key.trim(), value.trim()))
            .filter(|(key, _)| !key.is_empty())
    }
}

fn string_map(map: &Value) -> BTreeMap<String, String> {
    BTreeMap::deserialize(map).unwrap_or_default()
}
