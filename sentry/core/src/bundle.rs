//! The trust bundle: the trust anchors, issuer chain and issuer key that make up the CA.

use std::fmt;

use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use x509_parser::{certificate::X509Certificate, extensions::KeyUsage};
use zeroize::Zeroizing;

use crate::{Error, Result, key::PrivateKey, pem, x509::chain};

/// The three PEM documents of a trust bundle as they are stored, not yet validated.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Parts {
    /// One or more root certificates.
    #[serde(with = "text")]
    pub anchors: Vec<u8>,
    /// The issuer certificate, followed by any intermediate certificates up to a root.
    #[serde(with = "text")]
    pub issuer_chain: Vec<u8>,
    /// The issuer's private key.
    #[serde(with = "text")]
    pub issuer_key: Zeroizing<Vec<u8>>,
}

/// A validated trust bundle: trust anchors, an issuer chain and an issuer key that match each
/// other.
///
/// Validation follows Dapr's `pkg/sentry/server/ca/bundle`, but is stricter. It also rejects some
/// certificate chains that TLS peers would not accept.
#[derive(Debug)]
pub struct Bundle {
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKey,
    /// Subject of the issuer certificate, as raw DER.
    pub(crate) issuer_name: Vec<u8>,
    pub(crate) issuer_key_id: Option<Vec<u8>>,
    pub(crate) issuer_not_before: Timestamp,
    anchors_pem: String,
    issuer_not_after: Timestamp,
    path_not_after: Timestamp,
}

// === impl Parts ===

impl Parts {
    /// Parses the trust anchors and the issuer chain, and returns them in that order.
    pub(crate) fn certificates(&self) -> Result<[Vec<CertificateDer<'static>>; 2]> {
        let read = |text, what: &str| {
            let certificates = pem::certificates(text);
            certificates.map_err(|error| error.during(format!("failed to read the {what}")))
        };
        Ok([
            read(&self.anchors, "trust anchors")?,
            read(&self.issuer_chain, "issuer chain")?,
        ])
    }

    /// Returns a copy with invalid UTF-8 replaced. Serialization makes the same replacements.
    /// Invalid UTF-8 can occur because comments in PEM files can use any encoding.
    pub(crate) fn as_text(&self) -> Self {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned().into_bytes();
        Self {
            anchors: text(&self.anchors),
            issuer_chain: text(&self.issuer_chain),
            issuer_key: Zeroizing::new(text(&self.issuer_key)),
        }
    }
}

impl fmt::Debug for Parts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Parts(..)")
    }
}

mod text {
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(text: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&String::from_utf8_lossy(text))
    }

    pub(super) fn deserialize<'de, D, T>(from: D) -> Result<T, D::Error>
    where
        D: Deserializer<'de>,
        T: From<Vec<u8>>,
    {
        String::deserialize(from).map(|text| text.into_bytes().into())
    }
}

// === impl Bundle ===

impl Bundle {
    /// Parses a trust bundle and validates that its parts match and are valid at `now`.
    ///
    /// # Errors
    /// Fails if a part is malformed, the chain has no valid path to a trust anchor, or the issuer
    /// key cannot sign for the issuer certificate. The error names the invalid part.
    pub fn load(parts: &Parts, now: Timestamp) -> Result<Self> {
        let [anchors, chain] = parts.certificates()?;
        let key = PrivateKey::from_pem(&parts.issuer_key);
        let key = key.map_err(|error| error.during("failed to read the issuer key"))?;
        let roots = check_anchors(&anchors)?;
        let parsed = check_order(&chain)?;
        let path_end = chain::path_end(&parsed, &roots, now);
        let path_not_after = path_end
            .map_err(|error| error.during("the issuer chain does not lead to a trust anchor"))?;
        let issuer = parsed
            .first()
            .ok_or(Error::Text("the issuer chain is empty"))?;
        check_issuer(issuer, &key)?;
        Ok(Self {
            key,
            issuer_name: issuer.subject().as_raw().to_vec(),
            issuer_key_id: chain::subject_key_id(issuer),
            issuer_not_before: chain::not_before(issuer),
            issuer_not_after: chain::not_after(issuer),
            path_not_after,
            anchors_pem: pem::encode_certificates(&anchors),
            chain: chain.iter().take(parsed.len()).cloned().collect(),
        })
    }

    /// Returns the trust anchors as PEM, in their original order and without comments.
    pub fn anchors_pem(&self) -> &str {
        &self.anchors_pem
    }

    /// Returns the expiry time of the issuer certificate.
    pub fn issuer_not_after(&self) -> Timestamp {
        self.issuer_not_after
    }

    /// Returns the time at which the last certificate path from the issuer to a root certificate
    /// expires. After that time, peers reject every certificate signed with this bundle.
    pub fn path_not_after(&self) -> Timestamp {
        self.path_not_after
    }
}

fn parse_all<'a>(
    what: &'static str,
    certificates: &'a [CertificateDer<'_>],
) -> Result<Vec<X509Certificate<'a>>> {
    let parsed = |(number, der)| chain::parse(der).ok_or(Error::NoX509(number, what));
    (1..).zip(certificates).map(parsed).collect()
}

fn check_anchors<'a>(anchors: &'a [CertificateDer<'_>]) -> Result<Vec<X509Certificate<'a>>> {
    let parsed = parse_all("trust anchors", anchors)?;
    for (number, anchor) in (1..).zip(&parsed) {
        chain::link(anchor, anchor).map_err(|error| {
            error.during(format!(
                "trust anchor {number} is not a self-signed CA certificate"
            ))
        })?;
    }
    Ok(parsed)
}

/// Parses the issuer chain and checks that each certificate is signed by the next one. A trailing
/// self-signed certificate is dropped, because the root is never sent to peers.
fn check_order<'a>(chain: &'a [CertificateDer<'_>]) -> Result<Vec<X509Certificate<'a>>> {
    let mut parsed = parse_all("issuer chain", chain)?;
    for (number, pair) in (1..).zip(parsed.windows(2)) {
        if let [certificate, issuer] = pair {
            chain::link(issuer, certificate).map_err(|error| {
                let text = "of the issuer chain is not signed by the next certificate";
                error.during(format!("certificate {number} {text}"))
            })?;
        }
    }
    if parsed.last().is_some_and(chain::self_signed) {
        parsed.pop();
    }
    Ok(parsed)
}

fn check_issuer(issuer: &X509Certificate<'_>, key: &PrivateKey) -> Result<()> {
    let may_sign = chain::key_usage(issuer).is_none_or(KeyUsage::key_cert_sign);
    if !issuer.is_ca() || !may_sign {
        return Err(Error::Text(
            "the issuer certificate is not allowed to sign certificates",
        ));
    }
    let key_matches = *issuer.public_key().subject_public_key.data == *key.public_key_bits();
    key_matches.then_some(()).ok_or(Error::Text(
        "the issuer key does not match the issuer certificate",
    ))
}

#[cfg(test)]
mod tests {
    use trilby_config::GoDuration;
    use yasna::tags::TAG_IA5STRING;

    use super::*;
    use crate::issue::{CertificateSpec, Validity};
    use crate::x509::der::{self, primitive};
    use crate::x509::{extension, template::Template};
    use crate::{key, random::Counter, request::PublicKey};

    /// Returns the distinguished name `DC=corp,DC=<last>`. Directory services use names of this
    /// form for their CAs.
    fn directory_name(last: &str) -> Vec<u8> {
        let component: &[u64] = &[0, 9, 2342, 19_200_300, 100, 1, 25];
        let part = |text: &str| (component, primitive(TAG_IA5STRING, text.as_bytes()));
        der::name(&[part("corp"), part(last)])
    }

    fn ca_certificate(subject: &[u8], seed: u8, issuer: &[u8], signer: u8) -> Vec<u8> {
        let key = |seed| PrivateKey::ed25519(&[seed; 32]).unwrap();
        let template = Template {
            serial: [seed; 16],
            issuer,
            subject,
            not_before: Timestamp::UNIX_EPOCH,
            not_after: "2060-01-01T00:00:00Z".parse().unwrap(),
            public_key: &key(seed).public_key_info(),
            extensions: vec![
                extension::key_usage(&[extension::KeyUsage::KeyCertSign]),
                extension::ca_constraints(),
            ],
        };
        pem::encode_certificates(&[template.sign(&key(signer)).unwrap()]).into()
    }

    #[test]
    fn rejects_an_issuer_with_a_malformed_name() {
        let root_name = directory_name("root");
        let name = der::sequence(&[&primitive(TAG_IA5STRING, b"not a set of attributes")]);
        let parts = Parts {
            anchors: ca_certificate(&root_name, 1, &root_name, 1),
            issuer_chain: ca_certificate(&name, 2, &root_name, 1),
            issuer_key: key::ed25519_pem(&[2; 32]),
        };
        let error = Bundle::load(&parts, Timestamp::UNIX_EPOCH).unwrap_err();
        assert!(matches!(error, Error::NoX509(1, "issuer chain")), "{error}");
    }

    #[test]
    fn preserves_issuer_name_with_repeated_attributes() {
        let root_name = directory_name("root");
        let name = directory_name("issuer");
        let parts = Parts {
            anchors: ca_certificate(&root_name, 1, &root_name, 1),
            issuer_chain: ca_certificate(&name, 2, &root_name, 1),
            issuer_key: key::ed25519_pem(&[2; 32]),
        };
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        let bundle = Bundle::load(&parts, now).unwrap();
        let trust_domain = trilby_identity_core::TrustDomain::new("public").unwrap();
        let spec = CertificateSpec {
            public_key: &PublicKey::from(&PrivateKey::ed25519(&[3; 32]).unwrap()),
            workload: &trilby_identity_core::Workload::new(trust_domain, "default", "app"),
            dns: &[],
            images: &[],
        };
        let ttl = GoDuration::from_secs(60);
        let skew = GoDuration::from_secs(0);
        let issued = bundle.issue(&spec, Validity { ttl, skew }, now, &Counter::default());
        let chain = issued.unwrap().chain;
        let [leaf, next] = [0, 1].map(|at: usize| chain::parse(&chain[at]).unwrap());
        assert_eq!(leaf.issuer().as_raw(), name);
        assert_eq!(chain::not_after(&next).to_string(), "2060-01-01T00:00:00Z");
        assert!(chain::subject_key_id(&next).is_none());
        let extensions = leaf.extensions().iter();
        let oids = extensions.map(|extension| extension.oid.to_id_string());
        let expected = ["2.5.29.15", "2.5.29.37", "2.5.29.17"];
        assert!(
            oids.eq(expected),
            "expected no authority key ID, because the issuer has no key ID"
        );
    }
}
