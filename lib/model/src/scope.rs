//! The `scopes` field of Dapr resources.

/// Whether a resource with these scopes is for an app: without any it is for all.
pub fn is_in_scope(scopes: &[impl AsRef<str>], app_id: &str) -> bool {
    scopes.is_empty() || scopes.iter().any(|scope| scope.as_ref() == app_id)
}
