//! Finds the rules of a `WorkflowAccessPolicy` that older sidecars enforce only in part.

use serde_json::Value;
use trilby_model::{Kind, Release};

use crate::resource::Resource;

/// First daprd release that evaluates `requires`. Older releases apply the rule without it.
pub const REQUIRES_SINCE: Release = Release::new([1, 19, 0]);

/// Returns the path of the first `requires` field that has entries, if `resource` is a
/// `WorkflowAccessPolicy`.
pub fn first_requirement(resource: &Resource) -> Option<String> {
    if resource.kind() != Kind::WorkflowAccessPolicy {
        return None;
    }
    let object = resource.to_value();
    let mut rules = object["spec"]["rules"].as_array()?.iter().enumerate();
    rules.find_map(|(rule_index, rule)| {
        ["workflows", "activities"].into_iter().find_map(|list| {
            let has_requirement = |entry: &Value| entry["requires"][0].is_object();
            let index = rule[list].as_array()?.iter().position(has_requirement)?;
            Some(format!("spec.rules[{rule_index}].{list}[{index}].requires"))
        })
    })
}
