//! Interprets the opt-in annotations of a pod.

use trilby_config::truthy;
use trilby_model::{
    APP_ID, ENABLED, enables_sidecar, is_known_false, knative,
    shared::{ENABLE, MODE, SERVICE_MODE},
};

use crate::{Warning, pod::Metadata};

/// Returns a warning if a pod seems intended for Dapr but does not opt in. An example is a pod
/// whose `dapr.io/enabled` annotation is "yes".
pub(super) fn opt_in_warnings(metadata: &Metadata) -> Vec<Warning> {
    let annotations = &metadata.annotations;
    let enabled = annotations.get(ENABLED);
    let warn = |key: &str, problem: &str, remedy: &str| {
        let value = annotations.get(key);
        value.map(|value| Warning::annotation(key, value, problem, remedy))
    };
    let warning = match enabled {
        Some(value) if enables_sidecar(value) => {
            let off = annotations
                .get(ENABLE)
                .is_some_and(|value| value == "false");
            let key = if off { ENABLE } else { SERVICE_MODE };
            let problem = "disables Dapr for the pod, although dapr.io/enabled is \"true\"";
            warn(key, problem, "remove one of the two annotations")
        }
        Some(value) if truthy(value) || !is_known_false(value) => {
            let problem = "is not \"true\", so no sidecar is injected";
            warn(ENABLED, problem, "use \"true\" or \"false\"")
        }
        Some(_) => None,
        None => {
            let problem = "has no effect without dapr.io/enabled";
            warn(MODE, problem, "set dapr.io/enabled to \"true\"")
        }
    };
    warning.into_iter().collect()
}

/// Returns the annotations that the sidecar needs, but that `OpenFunction` and Knative do not set on
/// their pods.
pub(super) fn missing_annotations(
    metadata: &Metadata,
    derived: Option<String>,
) -> Vec<(&'static str, String)> {
    let enabled = !metadata.annotations.contains_key(ENABLED);
    let enabled = enabled.then(|| (ENABLED, "true".to_owned()));
    let app_id = derived.map(|app_id| (APP_ID, app_id));
    let metrics_port = if metadata.is_knative_pod() {
        knative::missing_metrics_port(&metadata.annotations)
    } else {
        None
    };
    [enabled, app_id, metrics_port]
        .into_iter()
        .flatten()
        .collect()
}
