//! Makes the access-control operations that deny a path without `httpVerb` apply to HTTP calls.
//!
//! For a gRPC app, daprd ignores the verbs of an operation. For an HTTP app, it skips an operation
//! that has none (Dapr: `pkg/acl`).

use serde_json::{Value, json};

const POLICIES: &str = "/accessControl/policies";

/// Returns the field of the first denial without verbs in the `spec` of a Configuration, among those
/// that daprd lets an HTTP call pass.
pub fn first_skipped_denial(spec: &Value) -> Option<String> {
    let is_open = allows(&spec["accessControl"]["defaultAction"]);
    let mut policies = spec.pointer(POLICIES)?.as_array()?.iter().enumerate();
    policies.find_map(|(policy_index, policy)| {
        let operations = policy["operations"].as_array()?;
        let index = operations.iter().position(lacks_verbs)?;
        let allows_caller = match &policy["defaultAction"] {
            action if action.is_null() || action == "" => is_open,
            action => allows(action),
        };
        allows_caller
            .then(|| format!("spec.accessControl.policies[{policy_index}].operations[{index}]"))
    })
}

/// Sets the wildcard verb on each denial without verbs in the `spec` of a Configuration.
pub fn deny_all_verbs(spec: &mut Value) {
    let policies = spec.pointer_mut(POLICIES).and_then(Value::as_array_mut);
    let policies = policies.into_iter().flatten();
    let operations = policies.filter_map(|policy| policy.get_mut("operations")?.as_array_mut());
    for operation in operations
        .flatten()
        .filter(|operation| lacks_verbs(operation))
    {
        operation["httpVerb"] = json!(["*"]);
    }
}

/// Returns true for a denial without verbs. daprd treats every action but `allow` as a denial.
fn lacks_verbs(operation: &Value) -> bool {
    operation.is_object() && !allows(&operation["action"]) && operation["httpVerb"][0].is_null()
}

fn allows(action: &Value) -> bool {
    let action = action.as_str();
    action.is_some_and(|action| action.eq_ignore_ascii_case("allow"))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn spec(default: &str, operation: &Value) -> Value {
        let policy = json!({"operations": [operation]});
        json!({"accessControl": {"defaultAction": default, "policies": [policy]}})
    }

    #[rstest]
    #[case::no_verbs(json!({"action": "deny"}), json!(["*"]))]
    #[case::empty_list(json!({"action": "Deny", "httpVerb": []}), json!(["*"]))]
    #[case::own_verbs(json!({"action": "deny", "httpVerb": ["PUT"]}), json!(["PUT"]))]
    #[case::allows_no_more_calls(json!({"action": "Allow"}), Value::Null)]
    fn only_a_denial_without_verbs_changes(#[case] operation: Value, #[case] verbs: Value) {
        let mut changed = spec("allow", &operation);
        let is_skipped = first_skipped_denial(&changed).is_some();
        assert_eq!(is_skipped, operation["httpVerb"] != verbs);
        deny_all_verbs(&mut changed);
        let policy = &changed["accessControl"]["policies"][0];
        assert_eq!(policy["operations"][0]["httpVerb"], verbs);
        assert_eq!(first_skipped_denial(&spec("deny", &operation)), None);
    }
}
