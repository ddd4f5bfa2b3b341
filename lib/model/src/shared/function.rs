//! Interprets the annotations that `OpenFunction` uses to configure Dapr (`OpenFunction`:
//! `pkg/core/serving/common/common.go`).
//!
//! `OpenFunction` copies the annotations from a Function's `spec.serving` to the function's pods.
//! In "standalone" mode, the function's pods share a daprd that runs in separate proxy pods.
//! `OpenFunction` copies the annotations to those proxy pods too.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::Mode;

/// Annotation that enables Dapr for a function. Every value except "false" enables it.
pub const ENABLE: &str = "openfunction.io/enable-dapr";
/// Annotation that selects how a function gets daprd: `standalone` (the default) or `sidecar`.
pub const SERVICE_MODE: &str = "openfunction.io/dapr-service-mode";
/// Label on every object that `OpenFunction` creates to serve a function.
pub const SERVING: &str = "openfunction.io/serving";
/// Label on the proxy pods that `OpenFunction` creates. These pods have sidecars.
const PROXY: &str = "openfunction.io/proxy";

/// The default value of [`SERVICE_MODE`].
pub const STANDALONE: &str = "standalone";

/// JSON pointers into a Function's `spec.serving`. A function that sets one of these fields uses
/// Dapr.
const DAPR_FIELDS: [&str; 4] = ["/triggers/dapr", "/triggers/inputs", "/outputs", "/states"];

/// Environment variable of a function's container that describes the function, as JSON.
pub const FUNCTION_CONTEXT: &str = "FUNC_CONTEXT";
/// Environment variables of a function's container that contain the function's name.
pub const FUNCTION_CONTEXTS: [&str; 2] = [FUNCTION_CONTEXT, "FUNC_CONTEXT_V1BETA2"];

/// The Dapr settings in the `OpenFunction` annotations of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Function {
    /// The requested mode, or `None` if the annotations do not request Dapr.
    pub(crate) mode: Option<Mode>,
    /// True if [`ENABLE`] is set and is not "false".
    pub(crate) enabled: bool,
}

#[derive(Deserialize)]
struct Context {
    name: String,
}

/// Returns true if `OpenFunction` created the pod for a function. On such a pod, the
/// `dapr.io/enabled` annotation comes from `OpenFunction`, not from the user.
pub(crate) fn is_function_pod(has_label: impl Fn(&str) -> bool) -> bool {
    has_label(SERVING)
}

/// Returns true if the pod is an `OpenFunction` proxy.
pub(crate) fn is_proxy(has_label: impl Fn(&str) -> bool) -> bool {
    has_label(PROXY)
}

/// Derives the app ID of a function that has no app ID annotation. `context` is the value of one of
/// the [`FUNCTION_CONTEXTS`] variables. Returns `None` unless `context` is a JSON object with a
/// non-empty name.
pub fn function_app_id(context: &str, namespace: &str) -> Option<String> {
    let context: Context = serde_json::from_str(context).ok()?;
    (!context.name.is_empty()).then(|| format!("{}-{namespace}", context.name))
}

/// Returns true if a Function uses Dapr, given its `spec.serving`. If the [`ENABLE`] annotation is
/// set, it determines the result. Otherwise, the function uses Dapr if it has a Dapr trigger,
/// input, output or state store.
pub fn wants_dapr(serving: &Value) -> bool {
    match serving["annotations"].get(ENABLE) {
        Some(value) => value != "false",
        None => DAPR_FIELDS.iter().any(|part| has(serving, part)),
    }
}

fn has(serving: &Value, part: &str) -> bool {
    serving.pointer(part).is_some_and(|part| match part {
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        _ => false,
    })
}

// === impl Function ===

impl Function {
    /// Reads the `OpenFunction` annotations of a pod. Returns `None` if neither [`ENABLE`] nor
    /// [`SERVICE_MODE`] is set.
    pub(crate) fn read(annotations: &BTreeMap<String, String>) -> Option<Self> {
        let enable = annotations.get(ENABLE).map(String::as_str);
        let service = annotations.get(SERVICE_MODE).map(String::as_str);
        enable.or(service)?;
        let mode = match (enable, service) {
            (Some("false"), _) => None,
            (_, None | Some(STANDALONE)) => Some(Mode::SharedDeployment),
            (_, Some("sidecar")) => Some(Mode::Sidecar),
            (_, Some(_)) => None,
        };
        let enabled = enable.is_some_and(|enable| enable != "false");
        Some(Self { mode, enabled })
    }
}
