//! The names with which Trilby marks the objects and fields that it manages.

/// Field manager name under which the controller writes to the API server.
pub const FIELD_MANAGER: &str = "trilby-shared";

/// Label that marks a `SharedInstance` as created by Trilby. Instances without this
/// label are never deleted automatically.
pub(crate) const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// Value of the [`MANAGED_BY`] label on `SharedInstance`s that Trilby created.
pub(crate) const MANAGER: &str = "trilby";
