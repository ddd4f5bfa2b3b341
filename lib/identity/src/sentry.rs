//! The sentry client. Opens a new connection for each request.

use std::{path::PathBuf, sync::Arc, time::Duration};

use rustls::ClientConfig;
use secrecy::ExposeSecret;
use tonic::transport::Channel;
use trilby_identity_core::TrustDomain;
use trilby_proto::sentry::v1::{SignCertificateRequest, ca_client::CaClient};

use crate::{KeyKind, Svid, SvidError, channel, token};

/// Timeout for connecting to sentry. The signing request has a separate timeout of the same length.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Parameters for requesting a certificate from sentry.
#[derive(Clone, Debug)]
pub struct Request {
    /// The name of the requesting service, such as `dapr-operator`.
    pub app_id: &'static str,
    /// The control plane namespace, in which both this service and sentry run.
    pub namespace: String,
    /// The trust domain of the control plane.
    pub trust_domain: TrustDomain,
    /// The address of sentry, as `host:port`.
    pub sentry_address: String,
    /// The type of private key to generate.
    pub key: KeyKind,
    /// True if the process runs in Kubernetes, where it authenticates with a service account token.
    pub kubernetes: bool,
    /// Path of the token to authenticate with. Overrides `DAPR_SENTRY_TOKEN_FILE`.
    pub token_file: Option<PathBuf>,
}

/// An error from requesting a certificate from sentry.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    #[error("failed to read the token for sentry")]
    Token(#[from] token::TokenError),
    #[error("failed to create the signing request or to load the issued certificate")]
    Svid(#[from] SvidError),
    #[error("failed to connect to sentry at {address}")]
    Connect {
        address: String,
        #[source]
        source: tonic::transport::Error,
    },
    #[error("sentry at {address} rejected the signing request: {status}")]
    Rejected {
        address: String,
        status: Box<tonic::Status>,
    },
    #[error("failed to generate the private key")]
    Key(#[from] tokio::task::JoinError),
}

/// Generates a private key and requests a certificate for it from sentry.
pub(crate) async fn fetch(request: &Request, tls: Arc<ClientConfig>) -> Result<Svid, FetchError> {
    let kind = request.key;
    // Generating an RSA key is slow enough to delay other tasks.
    let (key, csr) = tokio::task::spawn_blocking(move || kind.request()).await??;
    let mut client = CaClient::new(connect(&request.sentry_address, tls).await?);
    let mut message = tonic::Request::new(message(request, csr)?);
    message.set_timeout(TIMEOUT);
    let response =
        client
            .sign_certificate(message)
            .await
            .map_err(|status| FetchError::Rejected {
                address: request.sentry_address.clone(),
                status: Box::new(status),
            })?;
    Ok(Svid::from_pem(
        &response.into_inner().workload_certificate,
        &key,
    )?)
}

fn message(request: &Request, csr: String) -> Result<SignCertificateRequest, FetchError> {
    let (token, validator) = token::read(request.kubernetes, request.token_file.as_deref())?;
    let id = std::env::var("SENTRY_LOCAL_IDENTITY")
        .ok()
        .filter(|id| !id.is_empty());
    Ok(SignCertificateRequest {
        id: id.unwrap_or_else(|| request.app_id.to_owned()),
        token: token.expose_secret().to_owned(),
        trust_domain: request.trust_domain.as_str().to_owned(),
        namespace: request.namespace.clone(),
        certificate_signing_request: csr.into_bytes(),
        token_validator: validator.into(),
        jwt_audiences: Vec::new(),
    })
}

async fn connect(address: &str, tls: Arc<ClientConfig>) -> Result<Channel, FetchError> {
    let connected = channel(address, Some(tls), TIMEOUT).await;
    connected.map_err(|source| FetchError::Connect {
        address: address.to_owned(),
        source,
    })
}
