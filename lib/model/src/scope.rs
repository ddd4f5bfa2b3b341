//! The `scopes` field of Dapr resources.

/// Returns true if a resource with these scopes applies to `app_id`. A resource without scopes
/// applies to all apps.
pub fn is_in_scope(scopes: &[impl AsRef<str>], app_id: &str) -> bool {
    scopes.is_empty() || scopes.iter().any(|scope| scope.as_ref() == app_id)
}
