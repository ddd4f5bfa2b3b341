//! This replica's identity and TLS settings.

use std::sync::Arc;

use rustls::{ClientConfig, ServerConfig};
use trilby_identity::{
    Identity, KeyKind, Provider, Request, TrustAnchors,
    tls::{self, Clients},
};
use trilby_identity_core::{SpiffeId, SpiffeIdError, TrustDomain, Workload, WorkloadError};
use trilby_runtime::{Process, RootRefused};

use crate::flags::{Flags, Mode};

/// The app ID that sidecars expect in placement's SPIFFE ID.
const APP_ID: &str = "dapr-placement";

/// The reason why this replica's identity cannot be set up.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecurityError {
    /// The process runs as root in a pod.
    #[error(transparent)]
    Root(#[from] RootRefused),
    /// No Kubernetes client can be configured.
    #[error(transparent)]
    Client(#[from] trilby_k8s::ClientError),
    /// The trust domain is not valid.
    #[error("invalid value for trust-domain")]
    TrustDomain(#[from] SpiffeIdError),
    /// No valid SPIFFE ID can be built for this replica.
    #[error("failed to build this replica's SPIFFE ID from its namespace")]
    Name(#[from] WorkloadError),
    /// The client that requests certificates from sentry cannot be created.
    #[error("failed to set up certificate requests to sentry")]
    Provider(#[from] trilby_identity::ProviderError),
    /// The TLS configuration cannot be built.
    #[error("failed to set up TLS")]
    Tls(#[from] rustls::Error),
}

/// This replica's identity, which may not have been issued yet.
#[derive(Debug)]
pub(crate) enum Security {
    /// The server uses plaintext and needs no identity.
    Plain,
    /// The replica requests an identity from sentry. The replica serves TLS only if `--tls-enabled`
    /// is set.
    Identified {
        identity: Identity,
        anchors: TrustAnchors,
        /// The SPIFFE ID that all placement replicas share.
        own: SpiffeId,
        tls: bool,
    },
}

/// The TLS configuration of this replica.
#[derive(Clone, Debug)]
pub(crate) struct Tls {
    /// The configuration for incoming connections from sidecars and peers.
    pub(crate) server: Arc<ServerConfig>,
    /// The configuration for outgoing connections to other replicas.
    pub(crate) client: Arc<ClientConfig>,
    /// The SPIFFE ID that other replicas must present.
    pub(crate) own: SpiffeId,
}

/// Starts requesting an identity from sentry, if one is needed.
///
/// # Errors
/// Returns an error if the flags do not describe a valid identity. In Kubernetes mode, also returns
/// an error if the process runs as root or no Kubernetes client can be configured.
pub(crate) async fn start(process: &Process, flags: &Flags) -> Result<Security, SecurityError> {
    let kubernetes = flags.mode == Mode::Kubernetes;
    if kubernetes {
        trilby_runtime::refuse_root()?;
    }
    let trust_domain: TrustDomain = flags.trust_domain.parse()?;
    if !kubernetes && !flags.tls_enabled {
        return Ok(Security::Plain);
    }
    let own = Workload::new(trust_domain.clone(), Flags::namespace(), APP_ID).spiffe_id()?;
    let mut anchors = TrustAnchors::follow(&flags.trust_anchors_file);
    if kubernetes {
        let client = trilby_k8s::client(flags.kubeconfig.as_deref()).await?;
        anchors = anchors.or_config_map(client, &Flags::namespace());
    }
    let request = Request {
        app_id: APP_ID,
        namespace: Flags::namespace(),
        trust_domain,
        sentry_address: flags.sentry_address(),
        key: KeyKind::Ed25519,
        kubernetes,
        token_file: flags.sentry_token_file.clone(),
    };
    let identity = Provider::new(request, anchors.clone())?.spawn(process);
    anchors.spawn(process);
    Ok(Security::Identified {
        identity,
        anchors,
        own,
        tls: flags.tls_enabled,
    })
}

// === impl Security ===

impl Security {
    /// Waits for the identity to be issued. Returns the TLS configuration, or `None` if TLS is
    /// disabled.
    pub(crate) async fn ready(self) -> Result<Option<Tls>, SecurityError> {
        let Self::Identified {
            identity,
            anchors,
            own,
            tls,
        } = self
        else {
            return Ok(None);
        };
        identity.ready().await;
        if !tls {
            return Ok(None);
        }
        Ok(Some(Tls {
            server: tls::server(&identity, Clients::Mtls(&anchors), &[b"h2"])?,
            client: tls::client(Some(&identity), &anchors, own.clone())?,
            own,
        }))
    }
}
