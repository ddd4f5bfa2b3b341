//! Finds the Components whose settings differ for each daprd. With sidecars, such a setting differs
//! for each pod of the app. On a shared instance, it differs only for each replica.

use serde_json::Value;

/// The placeholders that daprd replaces with a value of its own (Dapr: `pkg/runtime/meta/meta.go`).
const PLACEHOLDERS: [&str; 2] = ["{uuid}", "{podName}"];

/// Returns the warning for a Component that has such a setting.
pub(super) fn warning(component: &Value) -> Option<Box<str>> {
    let name = component["metadata"]["name"].as_str()?;
    let mut items = component["spec"]["metadata"].as_array()?.iter();
    items.find_map(|item| {
        let value = item["value"].as_str()?;
        let mut placeholders = PLACEHOLDERS.into_iter();
        let placeholder = placeholders.find(|placeholder| value.contains(placeholder))?;
        let setting = item["name"].as_str()?;
        let warning = format!(
            "Component {name}: {placeholder} in {setting} has one value for each replica of the \
             instance, so the app's pods do not each get their own copy of a message; if they need \
             one, set trilby.dev/mode to \"sidecar\""
        );
        Some(warning.into())
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case("{uuid}", true)]
    #[case("cache-{podName}", true)]
    #[case("{appID}", false)]
    fn warns_about_a_value_for_each_daprd(#[case] value: &str, #[case] expected: bool) {
        let metadata = json!([{"name": "consumerID", "value": value}]);
        let component = json!({"metadata": {"name": "bus"}, "spec": {"metadata": metadata}});
        assert_eq!(warning(&component).is_some(), expected);
    }
}
