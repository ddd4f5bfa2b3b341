//! Classifies a resource by the part that it has in protecting an app.
//!
//! A *guard* is middleware that may authenticate or authorize requests.

use serde_json::Value;
use trilby_diagnostics::lint::{Effect, encrypts_state, nearest, problems, restricted_stores};
use trilby_model::Kind;

/// The fields of a Configuration that list middleware.
const PIPELINES: [&str; 2] = ["httpPipeline", "appHttpPipeline"];

/// The middleware that only rewrites or throttles requests. All other types are guards, including
/// Wasm modules and unknown types.
const NOT_GUARDS: [&str; 4] = [
    "middleware.http.ratelimit",
    "middleware.http.routeralias",
    "middleware.http.sentinel",
    "middleware.http.uppercase",
];

/// The part that a resource has in protecting an app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Protection {
    /// The resource has no protection that depends on other objects.
    None,
    /// The Component is a state store with an encryption key.
    Encryption,
    /// The Component is a guard.
    Guard,
    /// The Component is a secret store with `ignoreErrors`, which a guard may need.
    OptionalSecretStore,
    /// The Configuration has middleware.
    Pipeline,
    /// The Configuration has no middleware, but restricts a secret store.
    SecretScopes,
    /// No sidecar may get the resource, for this cause.
    Ineffective(Box<str>),
}

impl Protection {
    pub(crate) fn of(kind: Kind, object: &Value) -> Self {
        if !matches!(kind, Kind::Component | Kind::Configuration) {
            return Self::None;
        }
        let spec = &object["spec"];
        let mut found = problems(kind.name(), object).into_iter();
        match found.find(|problem| problem.effect == Effect::Unprotected) {
            Some(problem) => Self::Ineffective(problem.to_string().into()),
            None if handlers(spec).next().is_some() => Self::Pipeline,
            None if restricted_stores(&spec["secrets"]["scopes"])
                .next()
                .is_some() =>
            {
                Self::SecretScopes
            }
            None if encrypts_state(spec) => Self::Encryption,
            None if is_guard(spec) => Self::Guard,
            None if is_secret_store(spec) && spec["ignoreErrors"] == true => {
                Self::OptionalSecretStore
            }
            None => Self::None,
        }
    }
}

/// Returns true if the `spec` of a Component describes a guard.
pub(crate) fn is_guard(spec: &Value) -> bool {
    let name = spec["type"].as_str().unwrap_or_default();
    name.starts_with("middleware.") && is_guard_type(name)
}

/// Returns true unless `name` is, or misspells, a type that is not a guard.
pub(crate) fn is_guard_type(name: &str) -> bool {
    nearest(name, NOT_GUARDS.into_iter()).is_none()
}

/// Returns the pipeline, the index and the content of each handler in a Configuration's `spec`.
pub(crate) fn handlers(spec: &Value) -> impl Iterator<Item = (&str, usize, &Value)> {
    PIPELINES.into_iter().flat_map(|pipeline| {
        let handlers = spec[pipeline]["handlers"].as_array().into_iter().flatten();
        let handlers = handlers.enumerate();
        handlers.map(move |(index, handler)| (pipeline, index, handler))
    })
}

/// Returns true if a Component's `spec` describes a secret store.
pub fn is_secret_store(spec: &Value) -> bool {
    let type_ = spec["type"].as_str();
    type_.is_some_and(|type_| type_.starts_with("secretstores."))
}
