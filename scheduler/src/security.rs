//! Obtains this replica's mTLS identity from sentry, if mTLS is enabled.

use anyhow::{Context, Result};
use kube::Client;
use trilby_identity::{Identity, KeyKind, Provider, Request, TrustAnchors};
use trilby_identity_core::TrustDomain;
use trilby_runtime::Process;

use crate::flags::Flags;

/// The app ID that sidecars expect in the scheduler's SPIFFE ID.
const APP_ID: &str = "dapr-scheduler";

/// The identity and trust anchors used for mTLS.
#[derive(Clone, Debug)]
pub(crate) struct Security {
    pub(crate) identity: Identity,
    pub(crate) anchors: TrustAnchors,
}

/// Starts requesting an identity from sentry in the background. Returns `None` if mTLS is disabled.
pub(crate) fn start(
    process: &Process,
    flags: &Flags,
    client: Option<Client>,
) -> Result<Option<Security>> {
    if !flags.tls_enabled && !flags.is_in_kubernetes() {
        return Ok(None);
    }
    let file = flags.trust_anchors_file.as_ref();
    let file = file.context("--trust-anchors-file is required for mTLS")?;
    let mut anchors = TrustAnchors::follow(file);
    if let Some(client) = client {
        anchors = anchors.or_config_map(client, &Flags::namespace());
    }
    let trust_domain: TrustDomain = flags
        .trust_domain
        .parse()
        .context("invalid --trust-domain")?;
    let request = Request {
        app_id: APP_ID,
        namespace: Flags::namespace(),
        trust_domain,
        sentry_address: flags.sentry_address(),
        key: KeyKind::Ed25519,
        kubernetes: flags.is_in_kubernetes(),
        token_file: flags.sentry_token_file.clone(),
    };
    anchors.spawn(process);
    let identity = Provider::new(request, anchors.clone())?.spawn(process);
    Ok(Some(Security { identity, anchors }))
}
