//! The identities of hostile apps.

use std::{fs, path::Path};

use anyhow::{Context, Result};
use rcgen::{CertificateParams, KeyPair};
use tokio::time::timeout;
use tonic::transport::Channel;
use trilby_identity::{Identity, Svid, TrustAnchors, tls};
use trilby_identity_core::{SpiffeId, TrustBundle};
use trilby_proto::sentry::v1::{SignCertificateRequest, ca_client::CaClient};
use trilby_testbed::{CONTROL_PLANE_NAMESPACE, DEADLINE, Node, TRUST_DOMAIN, port};

use crate::catalog::Attack;

/// Connects to a scheduler replica as the attack's app, using a newly issued certificate.
pub(super) async fn connect(attack: Attack, replica: Node, anchors: &Path) -> Result<Channel> {
    let anchors = TrustAnchors::fixed(TrustBundle::from_pem(fs::read(anchors)?)?)?;
    let identity = timeout(DEADLINE, identity(attack, &anchors)).await?;
    let identity = identity.context("failed to get a certificate from sentry")?;
    let tls = tls::client(Some(&identity), &anchors, service("dapr-scheduler")?)?;
    let channel =
        trilby_identity::channel(&replica.address(port::SCHEDULER), Some(tls), DEADLINE).await;
    channel.with_context(|| format!("failed to connect to {replica}"))
}

/// Requests an app's certificate from sentry. This function cannot use `trilby_identity::Provider`,
/// because that type expects sentry to be in the app's own namespace.
async fn identity(attack: Attack, anchors: &TrustAnchors) -> Result<Identity> {
    let key = KeyPair::generate()?;
    let csr = CertificateParams::default().serialize_request(&key)?;
    let request = SignCertificateRequest {
        id: attack.app_id().into(),
        namespace: attack.namespace().into(),
        trust_domain: TRUST_DOMAIN.into(),
        certificate_signing_request: csr.pem()?.into_bytes(),
        ..SignCertificateRequest::default()
    };
    let tls = tls::client(None, anchors, service("dapr-sentry")?)?;
    let sentry =
        trilby_identity::channel(&Node::Sentry.address(port::SENTRY), Some(tls), DEADLINE).await?;
    let response = CaClient::new(sentry).sign_certificate(request).await?;
    let chain = response.into_inner().workload_certificate;
    let identity = Identity::empty();
    identity.set(Svid::from_pem(&chain, &key.into())?);
    Ok(identity)
}

fn service(app_id: &str) -> Result<SpiffeId> {
    let id = format!("spiffe://{TRUST_DOMAIN}/ns/{CONTROL_PLANE_NAMESPACE}/{app_id}");
    Ok(SpiffeId::new(id)?)
}
