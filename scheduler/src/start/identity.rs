//! Obtains this replica's mTLS identity from sentry, if mTLS is enabled.

use anyhow::{Context, Result};
use kube::Client;
use trilby_identity::{KeyKind, Provider, Request, TrustAnchors};
use trilby_identity_core::{TrustDomain, Workload};
use trilby_runtime::Process;
use trilby_scheduler_backup::{BACKUPS_APP_ID, SCHEDULER_APP_ID};

use crate::{flags::Flags, security::Security};

/// Starts requesting an identity from sentry in the background. Returns `None` if mTLS is disabled.
pub(super) fn request(
    process: &Process,
    flags: &Flags,
    client: Option<Client>,
) -> Result<Option<Security>> {
    if !flags.has_mtls() {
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
    let backups = Workload::new(trust_domain.clone(), Flags::namespace(), BACKUPS_APP_ID);
    let backups = backups.spiffe_id().context("invalid NAMESPACE")?;
    let request = Request {
        app_id: SCHEDULER_APP_ID,
        namespace: Flags::namespace(),
        trust_domain,
        sentry_address: flags.sentry_address(),
        key: KeyKind::Ed25519,
        kubernetes: flags.is_in_kubernetes(),
        token_file: flags.sentry_token_file.clone(),
    };
    anchors.spawn(process);
    let identity = Provider::new(request, anchors.clone())?.spawn(process);
    Ok(Some(Security {
        identity,
        anchors,
        backups,
    }))
}
