//! A linter for individual Dapr resources. Each problem names the field, the effect on daprd and
//! the remedy.
//!
//! The linter checks only what a CRD schema cannot express. Some checks find errors that prevent
//! daprd from starting. These checks are based on Dapr's source code: `pkg/runtime`, `pkg/config`,
//! `pkg/acl`, `pkg/api`, `pkg/resiliency` and `pkg/expr`.

mod access_policy;
mod api_rules;
mod component;
mod component_types;
mod configuration;
mod encryption;
mod expression;
mod http_endpoint;
mod mcp_server;
mod problem;
mod resiliency;
mod subscription;
mod values;
mod workflow;

use serde_json::Value;

use self::problem::Problems;
pub use self::{
    component::component_type_since,
    configuration::{BUILT_IN_STORE, restricted_stores},
    encryption::{ACTOR_STORE, encrypts_state, is_encryption_key, marks_actor_store},
    problem::{Effect, Problem},
    values::nearest,
};

/// Returns the problems in the resource `object`. `kind` is the resource's kind, such as
/// `Component`. If there are too many problems, only the most severe ones are returned.
pub fn problems(kind: &str, object: &Value) -> Vec<Problem> {
    let mut found = Problems::default();
    let spec = &object["spec"];
    match kind {
        "Component" => component::check(object, &mut found),
        "Configuration" => configuration::check(spec, &mut found),
        "HTTPEndpoint" => http_endpoint::check(spec, &mut found),
        "MCPServer" => mcp_server::check(spec, &mut found),
        "Resiliency" => resiliency::check(spec, &mut found),
        "Subscription" => subscription::check(spec, &mut found),
        "WorkflowAccessPolicy" => access_policy::check(spec, &mut found),
        // The CRD schema fully validates the other kinds.
        _ => {}
    }
    found.0
}

#[cfg(test)]
mod tests;
