//! Reads the token with which a process authenticates to sentry.

use std::{
    env, io,
    path::{Path, PathBuf},
};

use secrecy::SecretString;
use trilby_proto::sentry::v1::sign_certificate_request::TokenValidator;

/// Environment variable that overrides the path of the token file.
const OVERRIDE: &str = "DAPR_SENTRY_TOKEN_FILE";
/// Path of the projected service account token that the Helm chart mounts. The token's audience is
/// sentry.
const BOUND: &str = "/var/run/secrets/dapr.io/sentrytoken/token";
/// Path of the default service account token.
const LEGACY: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// An error from reading the token file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TokenError {
    #[error("{OVERRIDE} is set but empty: set it to a file path, or unset it")]
    NoName,
    #[error("failed to read token file {path}")]
    Unreadable {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("the token file {0} is empty")]
    Empty(PathBuf),
}

/// Returns the token for authenticating to sentry, and the validator that sentry should check it
/// with. Call this function for every request, because tokens rotate.
///
/// If no token file is configured or found, the token is empty and sentry uses its default
/// validator.
pub(crate) fn read(
    kubernetes: bool,
    configured: Option<&Path>,
) -> Result<(SecretString, TokenValidator), TokenError> {
    let configured = configured.map(|path| path.as_os_str().to_owned());
    if let Some(name) = configured.or_else(|| env::var_os(OVERRIDE)) {
        let validator = if kubernetes {
            TokenValidator::Kubernetes
        } else {
            TokenValidator::Jwks
        };
        return Ok((from_file(PathBuf::from(name))?, validator));
    }
    for path in [BOUND, LEGACY].map(PathBuf::from) {
        if kubernetes && path.exists() {
            return Ok((from_file(path)?, TokenValidator::Kubernetes));
        }
    }
    Ok((SecretString::default(), TokenValidator::Unknown))
}

fn from_file(path: PathBuf) -> Result<SecretString, TokenError> {
    if path.as_os_str().is_empty() {
        return Err(TokenError::NoName);
    }
    match trilby_files::read(&path) {
        Ok(token) if token.trim().is_empty() => Err(TokenError::Empty(path)),
        Ok(token) => Ok(token.trim().into()),
        Err(source) => Err(TokenError::Unreadable { path, source }),
    }
}

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret;

    use super::*;

    #[test]
    fn rejects_missing_or_empty_token_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token");
        let missing = from_file(path.clone()).unwrap_err();
        assert!(missing.to_string().contains(path.to_str().unwrap()));
        std::fs::write(&path, "").unwrap();
        assert!(matches!(from_file(path.clone()), Err(TokenError::Empty(_))));
        std::fs::write(&path, "\u{feff}abc\r\n").unwrap();
        assert_eq!(from_file(path).unwrap().expose_secret(), "abc");
        assert!(matches!(from_file(PathBuf::new()), Err(TokenError::NoName)));
    }
}
