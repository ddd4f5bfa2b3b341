//! Issues the sidecars' first certificates with the key of the control plane's CA.
//!
//! Dapr's sentry validates only five tokens per second, so it would need almost seven minutes to
//! issue a certificate to every sidecar.

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use rcgen::{
    CertificateParams, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose, PKCS_ED25519,
    SanType,
};
use rustls::pki_types::PrivatePkcs8KeyDer;
use trilby_identity::Svid;

use super::{admin::Admin, layout::Workload};
use crate::service::NAMESPACE;

/// The issuer that sentry has created.
pub(super) struct Issuer {
    signer: rcgen::Issuer<'static, KeyPair>,
    /// The issuer's certificate chain in PEM format.
    chain: String,
}

/// Generates a private key of the type that daprd uses.
pub(super) fn generate_key() -> Result<KeyPair> {
    Ok(KeyPair::generate_for(&PKCS_ED25519)?)
}

/// Combines a certificate chain in PEM format with its private key.
pub(super) fn svid(chain: &[u8], key: &KeyPair) -> Result<Svid> {
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    Ok(Svid::from_pem(chain, &key.into())?)
}

// === impl Issuer ===

impl Issuer {
    pub(super) async fn read(admin: &Admin) -> Result<Self> {
        let secrets = Api::<Secret>::namespaced(admin.client(), NAMESPACE);
        let mut files = secrets
            .get("dapr-trust-bundle")
            .await?
            .data
            .unwrap_or_default();
        let mut take = |name: &str| {
            let file = files.remove(name);
            let file = file.with_context(|| format!("the trust bundle has no {name}"))?;
            anyhow::Ok(String::from_utf8(file.0)?)
        };
        let chain = take("issuer.crt")?;
        let key = take("issuer.key")?;
        let signer = rcgen::Issuer::from_ca_cert_pem(&chain, KeyPair::from_pem(&key)?)?;
        Ok(Self { signer, chain })
    }

    /// Issues a certificate with the SPIFFE ID that sentry gives to the sidecars of `app`.
    pub(super) fn issue(&self, app: &Workload) -> Result<Svid> {
        let id = format!("spiffe://public/ns/{}/{}", app.namespace, app.name);
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![SanType::URI(id.try_into()?)];
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let key = generate_key()?;
        let leaf = params.signed_by(&key, &self.signer)?.pem();
        svid((leaf + &self.chain).as_bytes(), &key)
    }
}
