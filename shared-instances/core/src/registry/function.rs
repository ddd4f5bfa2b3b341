//! Converts an `OpenFunction` Function into an equivalent workload (`OpenFunction`:
//! `apis/core/v1beta2`).
//!
//! A Function creates a new workload for each revision, so the shared instance tracks the Function
//! itself. The conversion predicts the annotations of the Function's pods. `OpenFunction` copies
//! `spec.serving.annotations` to the pods and sets `dapr.io/enabled` itself.
//!
//! A Function without `trilby.dev/mode` keeps using `OpenFunction`'s own Dapr proxy.

use serde_json::{Map, Value, json};
use trilby_model::{
    APP_ID, ENABLED,
    shared::{Mode, SERVICE_MODE, SERVING, wants_dapr},
};

use super::knative::KnativeService;

const PROTOCOL: &str = "dapr.io/app-protocol";
/// Port on which a function listens if its HTTP trigger does not specify one.
const DEFAULT_PORT: u64 = 8080;

/// Converts a Function into a workload object with a pod template.
pub(crate) fn workload(function: &Value) -> Value {
    let metadata = &function["metadata"];
    let serving = &function["spec"]["serving"];
    let mut labels = object(&serving["labels"]);
    labels.insert(SERVING.to_owned(), metadata["name"].clone());
    let mut spec = object(&serving["template"]);
    let credentials = &function["spec"]["imageCredentials"];
    if credentials["name"].is_string() {
        let secrets = spec.entry("imagePullSecrets").or_insert_with(|| json!([]));
        if let Some(secrets) = secrets.as_array_mut() {
            secrets.push(credentials.clone());
        }
    }
    let template = json!({
        "metadata": {"labels": labels, "annotations": annotations(metadata, serving)}, "spec": spec,
    });
    json!({"metadata": metadata, "spec": {"template": template}})
}

/// Returns the Knative Service through which daprd calls a Function.
///
/// `OpenFunction` creates a Service for each revision of a Function with an HTTP trigger, and names
/// it in the status once it is ready. The Service's port is not named `h2c`, so it carries no gRPC.
pub(super) fn knative_service(function: &Value) -> Option<KnativeService> {
    let serving = &function["spec"]["serving"];
    let http = &serving["triggers"]["http"];
    let is_reachable =
        http.is_object() && http["engine"] != "keda" && serving["annotations"][PROTOCOL] == "http";
    let name = function["status"]["serving"]["service"].as_str();
    is_reachable.then(|| KnativeService::immutable(name.unwrap_or_default()))
}

fn annotations(metadata: &Value, serving: &Value) -> Map<String, Value> {
    let mut annotations = object(&serving["annotations"]);
    let is_sidecar = annotations
        .get(SERVICE_MODE)
        .is_some_and(|mode| mode == Mode::Sidecar.as_str());
    annotations.insert(
        ENABLED.to_owned(),
        (wants_dapr(serving) && is_sidecar).to_string().into(),
    );
    let text = |field: &str| metadata[field].as_str().unwrap_or_default();
    let port = serving
        .pointer("/triggers/http/port")
        .and_then(Value::as_u64);
    // These defaults match those of OpenFunction's own Dapr proxy.
    let defaults = [
        (APP_ID, format!("{}-{}", text("name"), text("namespace"))),
        ("dapr.io/app-port", port.unwrap_or(DEFAULT_PORT).to_string()),
        (PROTOCOL, "grpc".to_owned()),
        ("dapr.io/log-as-json", "true".to_owned()),
    ];
    for (key, value) in defaults {
        annotations.entry(key).or_insert_with(|| value.into());
    }
    annotations
}

fn object(value: &Value) -> Map<String, Value> {
    value.as_object().cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use trilby_model::shared::{ENABLE, MODE};

    use super::*;
    use crate::kind::BoundKind;
    use crate::registry::binding::Binding;

    fn function(serving: &Value) -> Value {
        json!({
            "metadata": {"name": "sink", "namespace": "shop", "uid": "u", "annotations": {ENABLE: "true"}},
            "spec": {"serving": serving, "imageCredentials": {"name": "registry"}},
        })
    }

    fn read(serving: &Value) -> Option<Binding> {
        Binding::read(BoundKind::Function, &function(serving))
    }

    const SHARED: &str = "shared-deployment";

    #[rstest]
    #[case::standalone_uses_openfunction_proxy(json!({ENABLE: "true"}), None)]
    #[case::shared_instance(json!({ENABLE: "true", SERVICE_MODE: "none", MODE: SHARED}), Some(SHARED))]
    #[case::sidecar(json!({SERVICE_MODE: "sidecar"}), Some("sidecar"))]
    #[case::disabled(json!({ENABLE: "false", SERVICE_MODE: "sidecar"}), None)]
    #[case::any_value_but_false_enables_dapr(json!({ENABLE: "no", SERVICE_MODE: "sidecar"}), Some("sidecar"))]
    #[case::dapr_enabled_annotation_is_overridden(json!({ENABLED: "true"}), None)]
    fn function_has_same_mode_as_its_pods(#[case] annotations: Value, #[case] mode: Option<&str>) {
        let triggers = json!({"dapr": [{"name": "queue"}]});
        let binding = read(&json!({"annotations": annotations, "triggers": triggers}));
        assert_eq!(
            binding.as_ref().and_then(|binding| binding.profile.mode()),
            mode
        );
    }

    #[rstest]
    #[case(json!({}), false)]
    #[case(json!({"triggers": {"http": {}, "dapr": []}}), false)]
    #[case(json!({"triggers": {"inputs": [{"dapr": {"name": "a"}}]}}), true)]
    #[case(json!({"outputs": [{"dapr": {"name": "a"}}]}), true)]
    #[case(json!({"states": {"store": {}}}), true)]
    fn enables_dapr_by_default_if_function_uses_it(
        #[case] mut serving: Value,
        #[case] expected: bool,
    ) {
        serving["annotations"] = json!({SERVICE_MODE: "sidecar"});
        assert_eq!(read(&serving).is_some(), expected);
    }

    #[rstest]
    #[case::knative(json!({"http": {}}), "http", "serving-ksvc", true)]
    #[case::grpc(json!({"http": {}}), "grpc", "serving-ksvc", false)]
    #[case::keda(json!({"http": {"engine": "keda"}}), "http", "serving-service", false)]
    #[case::no_http_trigger(json!({"dapr": [{"name": "in"}]}), "http", "serving-ksvc", false)]
    fn function_with_an_http_trigger_is_called_through_knative(
        #[case] triggers: Value,
        #[case] protocol: &str,
        #[case] service: &str,
        #[case] expected: bool,
    ) {
        let annotations = json!({MODE: SHARED, PROTOCOL: protocol});
        let mut function = function(&json!({"annotations": annotations, "triggers": triggers}));
        function["status"] = json!({"serving": {"service": service}});
        let binding = Binding::read(BoundKind::Function, &function).unwrap();
        let name = binding.knative.map(|service| service.name);
        assert_eq!(name.as_deref(), expected.then_some(service));
    }

    #[test]
    fn reads_app_id_settings_and_pull_secrets_from_function() {
        let template =
            json!({"serviceAccountName": "clerk", "imagePullSecrets": [{"name": "own"}]});
        let annotations = json!({MODE: SHARED, "dapr.io/log-as-json": "false"});
        let binding = read(&json!({
            "annotations": annotations, "template": template, "triggers": {"http": {"port": 9000}},
        }))
        .unwrap();
        assert_eq!(
            (&*binding.app_id, &*binding.account),
            ("sink-shop", "clerk")
        );
        let settings = [
            ("app-port", "9000"),
            ("app-protocol", "grpc"),
            ("log-as-json", "false"),
        ];
        let settings = settings.map(|(key, value)| (format!("dapr.io/{key}"), value.to_owned()));
        assert_eq!(binding.settings, settings.into());
        assert_eq!(binding.pods.pull_secrets, ["own", "registry"]);
    }
}
