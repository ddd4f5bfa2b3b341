//! Makes `OpenFunction` functions use a Trilby shared instance instead of the shared daprd that
//! `OpenFunction` provides.
//!
//! For a function in standalone mode, `OpenFunction` runs a single-replica proxy. However,
//! `OpenFunction` creates no proxy if it does not recognize the function's service mode. To
//! suppress the proxy, the patch sets the service mode to an unrecognized value. The patch also
//! sets `trilby.dev/mode`.
//!
//! The patch changes the Function, not the Serving objects that `OpenFunction` creates from it.
//! `OpenFunction` keeps a hash of each Serving. If a webhook changed a Serving, the hash would not
//! match, and `OpenFunction` would recreate the Serving endlessly.

use serde_json::{Value, json};
use trilby_model::shared::{MODE, Mode, SERVICE_MODE, STANDALONE, wants_dapr};

use crate::{Injection, Warning, operations::Operations};

/// A value of [`SERVICE_MODE`] that `OpenFunction` does not recognize. With this value,
/// `OpenFunction` sets up neither a proxy nor a sidecar.
const NEITHER: &str = "none";

/// Builds the patch that makes a Function's pods use a Trilby shared instance. The patch is empty
/// if the Function uses a sidecar, does not use Dapr, or is already patched.
///
/// # Errors
/// Fails if the patch would be too large or cannot be serialized as JSON.
pub fn take_over(function: &Value) -> Result<Injection, serde_json::Error> {
    let serving = &function["spec"]["serving"];
    let annotations = &serving["annotations"];
    let mut injection = Injection::default();
    if !wants_dapr(serving) || !is_standalone(&annotations[SERVICE_MODE]) {
        return Ok(injection);
    }
    let annotated_mode = annotations[MODE].as_str();
    let service = match annotated_mode.map(str::parse) {
        Some(Ok(Mode::Sidecar)) => Mode::Sidecar.as_str(),
        _ => NEITHER,
    };
    let path = ["spec", "serving", "annotations"];
    let mut operations = Operations::default();
    if !annotations.is_object() {
        operations.add(&path, json!({}))?;
    }
    let mut write = |key, value| operations.add(&[&path[..], &[key]].concat(), value);
    write(SERVICE_MODE, service)?;
    if annotated_mode.is_none() {
        write(MODE, Mode::SharedDeployment.as_str())?;
        injection.warnings.push(takeover_warning());
    }
    injection.patch.0 = operations.list;
    Ok(injection)
}

fn is_standalone(service: &Value) -> bool {
    service.as_str().is_none_or(|mode| mode == STANDALONE)
}

fn takeover_warning() -> Warning {
    Warning::new(format!(
        "spec.serving.annotations: this Function uses a shared daprd instance ({MODE}: {}) \
         instead of OpenFunction's proxy; set {SERVICE_MODE}: {} to use a sidecar",
        Mode::SharedDeployment,
        Mode::Sidecar,
    ))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use trilby_model::shared::ENABLE;

    use super::*;

    fn taken(annotations: Option<Value>) -> Value {
        let mut function = json!({"spec": {"serving": {"triggers": {"dapr": [{"name": "in"}]}}}});
        if let Some(annotations) = annotations {
            function["spec"]["serving"]["annotations"] = annotations;
        }
        let injection = take_over(&function).unwrap();
        json_patch::patch(&mut function, &injection.patch).unwrap();
        let again = take_over(&function).unwrap();
        assert!(
            again.patch.0.is_empty(),
            "a second patch must be empty: {again:?}"
        );
        function["spec"]["serving"]["annotations"].take()
    }

    #[rstest]
    #[case::no_annotations(None)]
    #[case::empty_annotations(Some(json!({})))]
    #[case::standalone(Some(json!({SERVICE_MODE: "standalone"})))]
    #[case::daemonset_mode(Some(json!({MODE: "shared-daemonset"})))]
    fn takes_over_standalone_function(#[case] annotations: Option<Value>) {
        let own = annotations
            .as_ref()
            .and_then(|annotations| annotations.get(MODE))
            .cloned();
        let taken = taken(annotations);
        assert_eq!(taken[SERVICE_MODE], "none");
        assert_eq!(taken[MODE], own.unwrap_or(json!("shared-deployment")));
    }

    #[rstest]
    #[case::a_sidecar(json!({SERVICE_MODE: "sidecar"}))]
    #[case::no_dapr(json!({ENABLE: "false"}))]
    #[case::neither(json!({SERVICE_MODE: "other"}))]
    fn leaves_other_functions_unchanged(#[case] annotations: Value) {
        assert_eq!(taken(Some(annotations.clone())), annotations);
    }

    #[test]
    fn sidecar_mode_sets_the_openfunction_service_mode() {
        let taken = taken(Some(json!({MODE: "sidecar"})));
        assert_eq!(taken, json!({MODE: "sidecar", SERVICE_MODE: "sidecar"}));
    }

    #[rstest]
    #[case(json!({}))]
    #[case(json!({"spec": null}))]
    #[case(json!({"spec": {"serving": {"annotations": [], "triggers": {"http": {}}}}}))]
    fn ignores_functions_without_dapr(#[case] function: Value) {
        let injection = take_over(&function).unwrap();
        assert!(injection.patch.0.is_empty(), "{injection:?}");
    }
}
