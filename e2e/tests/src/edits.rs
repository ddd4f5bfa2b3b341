//! Edits Dapr resources that running sidecars use. Each edit makes those sidecars restart their
//! runtime.

use anyhow::Result;

use crate::Apps;

/// The resources that tests edit, as pairs of kind and manifest. One of them is the Configuration
/// that the apps `front` and `back` use.
pub const EDITED: [(&str, &str); 3] = [
    (
        "Resiliency",
        include_str!("../../manifests/edits/resiliency.yaml"),
    ),
    (
        "HTTPEndpoint",
        include_str!("../../manifests/edits/httpendpoint.yaml"),
    ),
    (
        "Configuration",
        include_str!("../../manifests/edits/configuration.yaml"),
    ),
];

/// Applies a manifest from [`EDITED`]. Some values in the manifest are derived from the counter
/// `round`, so incrementing the counter changes the resource. If the manifest supports scopes, the
/// resource is scoped to `app`. If `app` is `None`, the resource applies to all apps.
///
/// # Errors
/// Fails if the API server rejects the manifest.
pub fn edit(apps: &Apps<'_>, manifest: &str, round: u32, app: Option<&str>) -> Result<()> {
    let scopes = app.map_or_default(|app| format!("scopes: [{app}]"));
    let manifest = manifest
        .replace("${SECONDS}", &(round + 1).to_string())
        .replace("${EVEN}", &round.is_multiple_of(2).to_string())
        .replace("${SCOPES}", &scopes);
    apps.kube.apply(&manifest)?;
    Ok(())
}
