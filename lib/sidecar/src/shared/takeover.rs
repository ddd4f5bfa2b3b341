//! Makes `OpenFunction` functions use a Trilby shared instance instead of the shared daprd that
//! `OpenFunction` provides.
//!
//! For a function in standalone mode, `OpenFunction` runs a single-replica proxy. However,
//! `OpenFunction` creates no proxy if it does not recognize the function's service mode. To
//! suppress the proxy, the patch sets the service mode to an unrecognized value.
//!
//! The patch changes the Function, not the Serving objects that `OpenFunction` creates from it.
//! `OpenFunction` keeps a hash of each Serving. If a webhook changed a Serving, the hash would not
//! match, and `OpenFunction` would recreate the Serving endlessly.

use serde_json::Value;
use trilby_model::shared::{MODE, Mode, SERVICE_MODE, STANDALONE, wants_dapr};

use crate::{Injection, operations::Operations};

/// A value of [`SERVICE_MODE`] that `OpenFunction` does not recognize. With this value,
/// `OpenFunction` sets up neither a proxy nor a sidecar.
const NEITHER: &str = "none";

/// Builds the patch that makes a Function's pods use a Trilby shared instance. The patch is empty
/// if the Function has no `trilby.dev/mode`, does not use Dapr, or is already patched.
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
    let service = match annotations[MODE].as_str().map(str::parse) {
        None => return Ok(injection),
        Some(Ok(Mode::Sidecar)) => Mode::Sidecar.as_str(),
        Some(_) => NEITHER,
    };
    let mut operations = Operations::default();
    operations.add(&["spec", "serving", "annotations", SERVICE_MODE], service)?;
    injection.patch.0 = operations.list;
    Ok(injection)
}

fn is_standalone(service: &Value) -> bool {
    service.as_str().is_none_or(|mode| mode == STANDALONE)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;
    use trilby_model::shared::ENABLE;

    use super::*;

    fn taken(annotations: Value) -> Value {
        let mut function = json!({"spec": {"serving": {"triggers": {"dapr": [{"name": "in"}]}}}});
        function["spec"]["serving"]["annotations"] = annotations;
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
    #[case::standalone(json!({SERVICE_MODE: "standalone", MODE: "shared-deployment"}))]
    #[case::default_service_mode(json!({MODE: "shared-daemonset"}))]
    fn takes_over_function_with_a_shared_mode(#[case] annotations: Value) {
        let expected = json!({SERVICE_MODE: "none", MODE: annotations[MODE]});
        assert_eq!(taken(annotations), expected);
    }

    #[rstest]
    #[case::no_annotations(Value::Null)]
    #[case::no_mode(json!({SERVICE_MODE: "standalone"}))]
    #[case::a_sidecar(json!({SERVICE_MODE: "sidecar"}))]
    #[case::no_dapr(json!({ENABLE: "false"}))]
    #[case::neither(json!({SERVICE_MODE: "other"}))]
    fn leaves_other_functions_unchanged(#[case] annotations: Value) {
        assert_eq!(taken(annotations.clone()), annotations);
    }

    #[test]
    fn sidecar_mode_sets_the_openfunction_service_mode() {
        let taken = taken(json!({MODE: "sidecar"}));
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
