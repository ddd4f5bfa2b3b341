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

/// The app ID in placement's SPIFFE ID; sidecars expect it.
const APP_ID: &str = "dapr-placement";

/// Why the identity cannot be set up.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecurityError {
    /// The process runs as root in a pod.
    #[error(transparent)]
    Root(#[from] RootRefused),
    /// No API server is configured.
    #[error(transparent)]
    Client(#[from] trilby_k8s::ClientError),
    /// The trust domain is not valid.
    #[error("invalid value for trust-domain")]
    TrustDomain(#[from] SpiffeIdError),
    /// There is no SPIFFE ID for this replica.
    #[error("naming this replica by its namespace")]
    Name(#[from] WorkloadError),
    /// Sentry cannot be asked.
    #[error("preparing to get an identity from sentry")]
    Provider(#[from] trilby_identity::ProviderError),
    /// TLS cannot be served.
    #[error("setting up TLS")]
    Tls(#[from] rustls::Error),
}

/// Where the identity will be, and what for.
#[derive(Debug)]
pub(crate) enum Security {
    /// Plain text, and no identity is needed.
    Plain,
    /// An identity is needed; it serves TLS if the flag says so.
    Identified {
        identity: Identity,
        anchors: TrustAnchors,
        /// This replica's SPIFFE ID, which is that of all replicas.
        own: SpiffeId,
        tls: bool,
    },
}

/// What to speak TLS with.
#[derive(Clone, Debug)]
pub(crate) struct Tls {
    /// To whoever dials.
    pub(crate) server: Arc<ServerConfig>,
    /// To other replicas.
    pub(crate) client: Arc<ClientConfig>,
    /// What other replicas are known by.
    pub(crate) own: SpiffeId,
}

/// Starts to get an identity, if one is needed.
///
/// # Errors
/// If the process runs as root in a pod or finds no API server there, or the flags make no identity.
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
    /// Waits for the identity; what to speak TLS with, if TLS is to be spoken.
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
