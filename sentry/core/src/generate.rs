//! A new certificate authority: one root, whose key is forgotten, and one issuer below it.

use jiff::Timestamp;
use trilby_config::GoDuration;
use trilby_identity_core::{TrustDomain, Workload};
use x509_parser::{certificate::X509Certificate, x509::AttributeTypeAndValue};

use crate::key::{self, PrivateKey};
use crate::x509::extension::{self, KeyUsage};
use crate::x509::template::{self, Template};
use crate::{Result, bundle::Parts, pem, random::Random};

/// What sentry calls itself in its SPIFFE ID.
const SENTRY_APP_ID: &str = "dapr-sentry";

/// For whom authorities are made, and for how long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    /// Trust domain of the control plane.
    pub trust_domain: TrustDomain,
    /// Namespace of sentry.
    pub namespace: String,
    /// How far everything is back-dated.
    pub skew: GoDuration,
    /// From now to the end of root and issuer.
    pub lifetime: GoDuration,
}

/// Whether an issuer was made by sentry, by Dapr's, or by the `dapr` command, which all give it
/// the same form of name. Anything else is the authority of somebody who looks after it.
pub(crate) fn is_self_made(issuer: &X509Certificate<'_>) -> bool {
    let is_own = |name: &str| name.starts_with("spiffe://") && name.ends_with("/dapr-sentry");
    let organisation = issuer.subject().iter_organization().next();
    let organisation = organisation.map(AttributeTypeAndValue::as_str);
    matches!(organisation, Some(Ok(name)) if is_own(name)) && issuer.subject().iter().count() == 1
}

/// Sentry as a workload of its own trust domain.
pub fn sentry(trust_domain: &TrustDomain, namespace: &str) -> Workload {
    Workload::new(trust_domain.clone(), namespace, SENTRY_APP_ID)
}

// === impl Profile ===

impl Profile {
    /// Makes a new authority: one root and one issuer below it.
    ///
    /// The root's key is dropped: nobody can ever sign with it again.
    ///
    /// # Errors
    /// If the times can't be written, or the library refuses to sign.
    pub fn generate(&self, now: Timestamp, random: &dyn Random) -> Result<Parts> {
        use KeyUsage::{CrlSign, DigitalSignature, KeyCertSign};
        let (root_seed, issuer_seed) = (random.seed()?, random.seed()?);
        let root_key = PrivateKey::ed25519(&root_seed)?;
        let issuer_key = PrivateKey::ed25519(&issuer_seed)?;
        let root_name = template::organisation(self.trust_domain.as_str());
        // A namespace that makes no SPIFFE ID is caught when sentry asks for its own identity.
        let (domain, namespace) = (&self.trust_domain, &self.namespace);
        let issuer_name = format!("spiffe://{domain}/ns/{namespace}/{SENTRY_APP_ID}");
        let issuer_name = template::organisation(&issuer_name);
        let usages = [DigitalSignature, KeyCertSign, CrlSign];
        let sign = |subject: &[u8], usages: &[KeyUsage], own: &PrivateKey| {
            let own_id = extension::key_id(own.public_key_bits());
            let mut extensions = vec![
                extension::key_usage(usages),
                extension::authority(),
                extension::subject_key_id(&own_id),
            ];
            // The original leaves this out. But roots that follow each other have one name, and
            // OpenSSL takes the first of that name unless the key is named.
            if subject != root_name {
                let signer = extension::key_id(root_key.public_key_bits());
                extensions.push(extension::authority_key_id(&signer));
            }
            let template = Template {
                serial: random.serial()?,
                issuer: &root_name,
                subject,
                not_before: template::shifted(now, -self.skew.as_nanos())?,
                not_after: template::shifted(now, self.lifetime.as_nanos())?,
                public_key: &own.public_key_info(),
                extensions,
            };
            template.sign(&root_key)
        };
        let root = sign(&root_name, &usages[..2], &root_key)?;
        let issuer = sign(&issuer_name, &usages, &issuer_key)?;
        Ok(Parts {
            anchors: pem::encode_certificates(&[root]).into(),
            issuer_chain: pem::encode_certificates(&[issuer]).into(),
            issuer_key: key::ed25519_pem(&issuer_seed),
        })
    }
}
