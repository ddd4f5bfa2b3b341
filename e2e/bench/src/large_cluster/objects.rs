//! Manifests of the objects in the cluster.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};

use super::layout::Workload;

/// The start of every password. Its length is a multiple of three, so that the Base64 encodings of
/// all passwords have a common start too.
pub(super) const PASSWORD_PREFIX: &str = "password-";

pub(super) fn namespace(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
}

pub(super) fn service_account(namespace: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ServiceAccount",
        "metadata": {"name": "default", "namespace": namespace}})
}

pub(super) fn deployment(workload: &Workload) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": workload.name, "namespace": workload.namespace},
        "spec": {"replicas": workload.replicas(), "template": template(workload),
            "selector": {"matchLabels": {"app": workload.name}}}})
}

/// Returns a pod. The pod of an app has the injector's labels, a sidecar and an address.
pub(super) fn pod(workload: &Workload, replica: usize) -> Value {
    let mut pod = template(workload);
    pod["apiVersion"] = "v1".into();
    pod["kind"] = "Pod".into();
    pod["metadata"]["name"] = workload.pod_name(replica).into();
    pod["metadata"]["namespace"] = workload.namespace.clone().into();
    pod["spec"]["nodeName"] = format!("node-{replica}").into();
    if workload.is_bound {
        pod["metadata"]["labels"]["trilby.dev/bound-to"] = workload.name.clone().into();
    }
    if workload.is_app {
        let labels = &mut pod["metadata"]["labels"];
        labels["dapr.io/app-id"] = workload.name.clone().into();
        labels["dapr.io/sidecar-injected"] = "true".into();
        labels["dapr.io/metrics-enabled"] = "true".into();
        pod["spec"]["containers"] = json!([container(workload), sidecar(workload)]);
        pod["status"] = running(&workload.pod_address(replica).to_string());
    }
    pod
}

/// Returns the status of a ready pod.
pub(super) fn running(address: &str) -> Value {
    json!({"phase": "Running", "podIP": address, "podIPs": [{"ip": address}],
        "conditions": [{"type": "Ready", "status": "True"}]})
}

fn template(workload: &Workload) -> Value {
    let mut annotations = json!({"prometheus.io/scrape": "true"});
    if workload.is_bound {
        annotations["trilby.dev/mode"] = "shared-deployment".into();
        annotations["dapr.io/app-port"] = "3000".into();
    }
    if workload.is_app || workload.is_bound {
        annotations["dapr.io/enabled"] = "true".into();
        annotations["dapr.io/app-id"] = workload.name.clone().into();
    }
    if let Some(configuration) = workload.configuration() {
        annotations["dapr.io/config"] = configuration.into();
    }
    json!({"metadata": {"labels": {"app": workload.name}, "annotations": annotations},
        "spec": {"containers": [container(workload)]}})
}

fn container(workload: &Workload) -> Value {
    let variable = |number| {
        let value = format!("https://service-{number}.{}.svc", workload.namespace);
        json!({"name": format!("SERVICE_{number}_URL"), "value": value})
    };
    json!({"name": "app", "image": format!("registry.example.com/{}:1.0.0", workload.name),
        "env": (0..workload.variables()).map(variable).collect::<Value>()})
}

fn sidecar(app: &Workload) -> Value {
    let config = app.configuration().map(|name| ["--config", name]);
    let arguments = ["/daprd", "--mode", "kubernetes", "--app-id", &app.name];
    let arguments = arguments.into_iter().chain(config.into_iter().flatten());
    json!({"name": "daprd", "image": "ghcr.io/dapr/daprd:1.18.2",
        "args": arguments.collect::<Value>()})
}

/// Returns a Component that only `app` can see. Its password is in a Secret of the same name.
pub(super) fn component(app: &Workload, name: &str) -> Value {
    json!({"apiVersion": "dapr.io/v1alpha1", "kind": "Component",
        "metadata": {"name": name, "namespace": app.namespace},
        "scopes": [app.name],
        "spec": {"type": "state.redis", "version": "v1", "metadata": [
            {"name": "redisHost", "value": "redis:6379"},
            {"name": "redisPassword", "secretKeyRef": {"name": name, "key": "password"}}]}})
}

/// Returns the Secret of a Component.
pub(super) fn secret(app: &Workload, name: &str, version: u8) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret",
        "metadata": {"name": name, "namespace": app.namespace},
        "data": {"password": password(version)}})
}

/// Returns a password in Base64, as it appears in a Secret and in the operator's responses.
pub(super) fn password(version: u8) -> String {
    BASE64_STANDARD.encode(format!("{PASSWORD_PREFIX}{version}"))
}

/// Returns the Configuration of `app`, if the app has one.
pub(super) fn configuration(app: &Workload, sampling_rate: &str) -> Option<Value> {
    let name = app.configuration()?;
    Some(
        json!({"apiVersion": "dapr.io/v1alpha1", "kind": "Configuration",
        "metadata": {"name": name, "namespace": app.namespace},
        "spec": {"tracing": {"samplingRate": sampling_rate}}}),
    )
}

/// Returns the Secret in which Helm stores a release. `release` is the content in Base64.
pub(super) fn helm_secret(workload: &Workload, release: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "type": "helm.sh/release.v1",
        "metadata": {"name": format!("sh.helm.release.v1.{}.v1", workload.name),
            "namespace": workload.namespace, "labels": {"owner": "helm", "name": workload.name}},
        "data": {"release": release}})
}
