//! Log lines about resources. They contain names, but never the content of a resource or a Secret.

use std::collections::BTreeMap;

use tracing::Level;
use trilby_diagnostics::lint::problems;
use trilby_operator_core::{
    resource::Resource,
    secrets::{Secret, first_missing_key},
};

/// Logs a line with the kind, namespace and name of a resource. The arguments are a macro of
/// `tracing`, the resource, and further arguments for that macro.
macro_rules! log_resource {
    ($level:ident, $resource:expr, $($rest:tt)+) => {
        tracing::$level!(
            kind = $resource.kind().name(),
            namespace = $resource.namespace(),
            name = $resource.name(),
            $($rest)+
        )
    };
}

pub(crate) use log_resource;

/// Logs a resource that the API server has reported, and the fields that daprd cannot use.
pub(crate) fn observed(resource: &Resource) {
    if !tracing::enabled!(Level::DEBUG) {
        return;
    }
    let generation = resource.generation();
    let scopes = resource.scopes().join(",");
    log_resource!(debug, resource, generation, scopes, "observed resource");
    // The text of a problem is omitted, because it quotes the value.
    for problem in problems(resource.kind().name(), &resource.to_value()) {
        log_resource!(debug, resource, field = problem.field, effect = ?problem.effect, "resource has an invalid field");
    }
}

/// Logs that the scopes of a resource do not include an app.
pub(crate) fn out_of_scope(resource: &Resource, app_id: &str) {
    let reason = "the app is not in the scopes";
    log_resource!(
        debug,
        resource,
        app_id,
        reason,
        scopes = resource.scopes().join(","),
        "skipped resource"
    );
}

/// Logs the first key that a resource references, but that its Secret lacks.
pub(crate) fn missing_key(resource: &Resource, secrets: &BTreeMap<Box<str>, Secret>) {
    let has = |secret: &str, key: &str| {
        let secret = secrets.get(secret);
        secret.is_none_or(|secret| secret.keys().any(|own| own == key))
    };
    if tracing::enabled!(Level::DEBUG)
        && let Some((secret, key)) = first_missing_key(resource.kind(), &resource.to_value(), has)
    {
        log_resource!(
            debug,
            resource,
            secret,
            key,
            "resource references a missing Secret key"
        );
    }
}
