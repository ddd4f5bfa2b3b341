//! Errors from creating a client, and the classification of API server errors.

use kube::{
    Error,
    config::{InClusterError, KubeconfigError},
};
use rustls_pki_types::InvalidDnsNameError;

/// An error from creating a Kubernetes client.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// A kubeconfig is unreadable or incomplete.
    #[error("failed to load kubeconfig {path}")]
    Kubeconfig {
        /// The path of the kubeconfig, or the name of the requested context.
        path: String,
        /// The underlying error.
        #[source]
        source: KubeconfigError,
    },
    /// The process runs in a pod, but cannot read the service account files.
    #[error("failed to load the service account credentials of this pod")]
    InCluster(#[source] InClusterError),
    /// The process does not run in a pod, and no kubeconfig is configured.
    #[error(
        "no Kubernetes configuration found: not running in a pod, and none of --kubeconfig, \
         KUBECONFIG and HOME is set"
    )]
    NotConfigured,
    /// The kubeconfig's `tls-server-name` is not a valid server name.
    #[error("the tls-server-name of the kubeconfig is not a valid server name")]
    ServerName(#[source] InvalidDnsNameError),
    /// The named kubeconfig field or environment variable holds an invalid proxy URL. The error
    /// omits the URL, which may contain a password.
    #[error("the proxy URL in {0} is not a valid http, https or socks5 URL")]
    Proxy(&'static str),
    /// The configuration was loaded, but a client cannot be built from it.
    #[error("failed to create the Kubernetes client")]
    Client(#[source] Error),
}

/// Returns true if the error is 404 Not Found. Uses the status code, because the `reason` field may
/// be missing for a path that the API server does not serve.
pub fn is_missing(error: &Error) -> bool {
    has_code(error, 404)
}

/// Returns true if the error is 403 Forbidden: this process lacks the required permission.
pub fn is_forbidden(error: &Error) -> bool {
    has_code(error, 403)
}

/// Returns true if the error is 403 or 404: the resource is either forbidden or not served.
pub fn is_inaccessible(error: &Error) -> bool {
    is_forbidden(error) || is_missing(error)
}

/// Returns true if the error is 409 Conflict: another client wrote the object first.
pub fn is_conflict(error: &Error) -> bool {
    has_code(error, 409)
}

fn has_code(error: &Error, code: u16) -> bool {
    matches!(error, Error::Api(status) if status.code == code)
}
