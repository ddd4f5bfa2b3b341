//! Validation of app IDs. An app ID determines the app's Service names, identity and subscriptions.

use crate::quoted;

/// Key of the annotation that sets the app ID. The same key is also a label on pods that run daprd
/// or use a shared instance.
pub const APP_ID: &str = "dapr.io/app-id";

/// An invalid or missing app ID. The message is shown to the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AppIdError {
    /// Neither the annotation nor the pod name provides an app ID.
    #[error(
        "{APP_ID} is missing; add the annotation {APP_ID} to the pod template and set it to the \
         name that other apps use to call this app"
    )]
    Missing,
    /// A pod requests a shared instance but has no app ID annotation. The pod name cannot serve as
    /// the app ID here, because the shared instance is named after the app ID.
    #[error("{APP_ID} is missing, but is required to bind pods to a shared instance; set {APP_ID}")]
    MissingForShared,
    /// The app ID does not produce a valid Service name.
    #[error(
        "{APP_ID}: {} is not valid: the Service name {} must consist of lower case letters, \
         digits and '-', and must start and end with a letter or digit; change {APP_ID}",
        quoted(.0), quoted(&format!("{}-dapr", .0))
    )]
    InvalidServiceName(String),
    /// The app ID is not a valid label value. It must be one, because a shared instance finds its
    /// pods with a label selector that contains the app ID.
    #[error(
        "{APP_ID}: {} is not valid for a shared instance: it must end with a letter or digit; \
         change {APP_ID}", quoted(.0)
    )]
    InvalidLabelValue(String),
    /// The app ID exceeds the maximum length.
    #[error(
        "{APP_ID}: {} is not valid: it has {} characters, but the maximum is {max_len}; change \
         {APP_ID}",
        quoted(app_id), app_id.len()
    )]
    TooLong {
        /// The rejected app ID.
        app_id: String,
        /// Maximum length of an app ID, in characters.
        max_len: usize,
    },
}

/// Validates an app ID. `max_len` is the maximum length in characters.
///
/// # Errors
/// Fails if the app ID is empty, longer than `max_len`, or not a valid prefix of a Service name.
pub fn check(app_id: &str, max_len: usize) -> Result<(), AppIdError> {
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    match app_id {
        "" => Err(AppIdError::Missing),
        long if long.len() > max_len => Err(AppIdError::TooLong {
            app_id: long.into(),
            max_len,
        }),
        invalid
            if !invalid.starts_with(is_alphanumeric)
                || invalid.contains(|c| !is_alphanumeric(c) && c != '-') =>
        {
            Err(AppIdError::InvalidServiceName(invalid.into()))
        }
        _ => Ok(()),
    }
}
