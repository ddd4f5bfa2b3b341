//! Builds the Services that route traffic to a shared instance and to its app.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use trilby_crds::shared_instance::{ServiceType, Strategy};
use trilby_model::{
    service::{self, WorkloadSpec},
    shared::{
        BOUND_TO, GRPC_PORT, HTTP_PORT, KEY_GRPC_PORT, KEY_PORT, RELAY_PORT, RELAY_PORT_NAME,
        RELEASED_RELAY_PORT, RELEASED_RELAY_PORT_NAME, REPLICA_PORT,
    },
};

use super::inputs::TemplateInputs;
use super::metadata::{labels, metadata};
use crate::plan::Plan;

/// First Kubernetes version that enables `PreferSameNode` and `PreferSameZone` by default.
const PREFER_SAME_VERSION: (u32, u32) = (1, 34);
/// First Kubernetes version that enables `PreferClose` by default. `PreferClose` is the old name of
/// `PreferSameZone`.
const PREFER_CLOSE_VERSION: (u32, u32) = (1, 31);

/// Builds the Services through which the app and other apps reach the instance, and those through
/// which the instance finds the app's pods.
pub(super) fn services(plan: &Plan, inputs: &TemplateInputs) -> Vec<Service> {
    let mut services = vec![
        for_apps(plan, inputs),
        for_daprds(plan, inputs),
        to_sidecars(plan, inputs),
    ];
    services.extend(to_app(plan));
    services
}

fn for_apps(plan: &Plan, inputs: &TemplateInputs) -> Service {
    let type_ = plan.spec.service.as_ref().and_then(|service| service.type_);
    let type_ = match type_.unwrap_or_default() {
        ServiceType::ClusterIP => "ClusterIP",
        ServiceType::NodePort => "NodePort",
        ServiceType::LoadBalancer => "LoadBalancer",
    };
    let ports = [
        port("dapr-http", HTTP_PORT.into(), "http"),
        port("dapr-grpc", GRPC_PORT.into(), "grpc"),
        declared_port(RELAY_PORT_NAME, RELAY_PORT, "tls"),
    ];
    Service {
        metadata: metadata(plan, plan.names.instance()),
        spec: Some(ServiceSpec {
            type_: Some(type_.to_owned()),
            selector: Some(labels(plan)),
            ports: Some(ports.into_iter().chain(key_ports(plan, inputs)).collect()),
            traffic_distribution: distribution(plan.strategy(), inputs.kubernetes),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

/// Returns the ports for clients with API keys, if the app has any keys. Both lead to the same port
/// of the proxy. They differ in the protocol that a Gateway uses, because gRPC requires HTTP/2 and a
/// WebSocket requires HTTP/1.1.
fn key_ports(plan: &Plan, inputs: &TemplateInputs) -> Vec<ServicePort> {
    if !plan.keys.has_keys {
        return Vec::new();
    }
    let [http, grpc] = match inputs.tls {
        Some(_) => ["https"; 2],
        None => ["http", "kubernetes.io/h2c"],
    };
    let ports = [
        ("keys-http", KEY_PORT, http),
        ("keys-grpc", KEY_GRPC_PORT, grpc),
    ];
    let port = |(name, number, protocol): (&str, u16, &str)| ServicePort {
        target_port: Some(IntOrString::Int(KEY_PORT.into())),
        ..port(name, number.into(), protocol)
    };
    ports.map(port).into()
}

/// Returns the `trafficDistribution` value that prefers the nearest pod and falls back to other
/// pods. Returns `None` if this Kubernetes version would reject the field.
fn distribution(strategy: Strategy, kubernetes: (u32, u32)) -> Option<String> {
    let preference = match strategy {
        Strategy::DaemonSet if kubernetes >= PREFER_SAME_VERSION => "PreferSameNode",
        Strategy::Deployment if kubernetes >= PREFER_SAME_VERSION => "PreferSameZone",
        _ if kubernetes >= PREFER_CLOSE_VERSION => "PreferClose",
        _ => return None,
    };
    Some(preference.to_owned())
}

/// Builds the `<app-id>-dapr` Service. An app with sidecars has an equivalent Service. Callers
/// therefore need not know whether an app uses sidecars or a shared instance.
fn for_daprds(plan: &Plan, inputs: &TemplateInputs) -> Service {
    let (selector, lists_terminating_pods) = if plan.keeps_calls_on_sidecars() {
        (plan.sidecar_labels(), plan.lists_terminating_sidecars())
    } else {
        (labels(plan), plan.has_no_spare_replica())
    };
    let spec = workload_spec(plan, selector);
    let name = plan.names.dapr_service();
    let app_id = plan.names.app_id();
    let mut service = service::build(name, app_id, &spec, inputs.mtls);
    let instance_metadata = metadata(plan, String::new());
    service.metadata.namespace = instance_metadata.namespace;
    service.metadata.owner_references = instance_metadata.owner_references;
    service
        .metadata
        .labels
        .get_or_insert_default()
        .extend(labels(plan));
    let spec = service.spec.get_or_insert_default();
    spec.publish_not_ready_addresses = lists_terminating_pods.then_some(true);
    // A service mesh handles a connection to a pod's address only if a headless Service has its port.
    spec.ports.get_or_insert_default().extend([
        port("replicas", REPLICA_PORT.into(), "tls"),
        port("relays", RELAY_PORT.into(), "tls"),
    ]);
    service
}

fn to_sidecars(plan: &Plan, inputs: &TemplateInputs) -> Service {
    let spec = workload_spec(plan, plan.sidecar_labels());
    let ports = vec![service::internal_port(&spec, inputs.mtls)];
    headless(plan, plan.names.sidecar_service(), spec.selector, ports)
}

fn workload_spec(plan: &Plan, selector: BTreeMap<String, String>) -> WorkloadSpec {
    WorkloadSpec {
        selector,
        annotations: plan.settings.clone(),
    }
}

fn to_app(plan: &Plan) -> Option<Service> {
    let bound = || [(BOUND_TO.to_owned(), plan.names.app_id().to_owned())].into();
    let number = plan.app_port()?;
    let relays = [
        declared_port(RELAY_PORT_NAME, RELAY_PORT, "tls"),
        declared_port(
            RELEASED_RELAY_PORT_NAME,
            RELEASED_RELAY_PORT,
            protocol(plan),
        ),
    ];
    let mut ports = vec![port("app", number, protocol(plan))];
    ports.extend(relays.into_iter().filter(|relay| relay.port != number));
    let selector = plan.app_selector().cloned().unwrap_or_else(bound);
    Some(headless(plan, plan.names.app_service(), selector, ports))
}

fn headless(
    plan: &Plan,
    name: String,
    selector: BTreeMap<String, String>,
    ports: Vec<ServicePort>,
) -> Service {
    Service {
        metadata: metadata(plan, name),
        spec: Some(ServiceSpec {
            cluster_ip: Some("None".to_owned()),
            selector: Some(selector),
            ports: Some(ports),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

fn protocol(plan: &Plan) -> &'static str {
    match plan.app_protocol() {
        "grpc" => "grpc",
        "h2c" => "kubernetes.io/h2c",
        "https" | "grpcs" => "tls",
        _ => "http",
    }
}

/// Returns a port that leads only to the pods that declare a port with this name.
fn declared_port(name: &str, number: u16, protocol: &str) -> ServicePort {
    ServicePort {
        target_port: Some(IntOrString::String(name.to_owned())),
        ..port(name, number.into(), protocol)
    }
}

fn port(name: &str, port: i32, protocol: &str) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        protocol: Some("TCP".to_owned()),
        port,
        app_protocol: Some(protocol.to_owned()),
        ..ServicePort::default()
    }
}
