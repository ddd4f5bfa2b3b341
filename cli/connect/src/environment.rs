//! The environment variables of the local process.

/// Name of the variable that holds the token with which daprd authenticates to the app.
pub(crate) const APP_API_TOKEN: &str = "APP_API_TOKEN";

/// Environment variables for the local process.
pub(crate) type Environment = Vec<(&'static str, String)>;
