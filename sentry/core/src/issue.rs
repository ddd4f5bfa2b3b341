//! Issues workload certificates.

use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use trilby_config::GoDuration;
use trilby_identity_core::Workload;

use crate::images::{self, Image};
use crate::x509::der;
use crate::x509::extension::{self, KeyUsage};
use crate::x509::template::{self, Template};
use crate::{Error, Result, bundle::Bundle, pem, random::Random, request::PublicKey};

/// Minimum certificate lifetime, even if the Configuration sets a shorter one. A starting sidecar
/// needs enough time to use its certificate before the certificate expires.
const MIN_TTL: GoDuration = GoDuration::from_secs(10);

/// Validity period of workload certificates, as set in the Configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// Time from issuance until expiry. Values below 10 s are raised to 10 s.
    pub ttl: GoDuration,
    /// Allowed clock skew. Certificates are backdated by this duration. The backdating is capped at
    /// a third of a certificate's remaining lifetime.
    pub skew: GoDuration,
}

/// The contents of a certificate to issue.
#[derive(Clone, Copy, Debug)]
pub struct CertificateSpec<'a> {
    /// Public key of the workload.
    pub public_key: &'a PublicKey,
    /// Identity of the workload, from which the SPIFFE ID is derived.
    pub workload: &'a Workload,
    /// DNS names and IP addresses to include. Only some control plane services have any (see
    /// [`crate::dns`]).
    pub dns: &'a [String],
    /// Container images of the workload, or empty if they are unknown.
    pub images: &'a [Image],
}

/// An issued workload certificate with its issuer chain, excluding the root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issued {
    /// The certificate chain, starting with the workload certificate. Each certificate is signed by
    /// the next one.
    pub chain: Vec<CertificateDer<'static>>,
    /// Start of the workload certificate's validity, truncated to whole seconds.
    pub not_before: Timestamp,
    /// Expiry time of the workload certificate, truncated to whole seconds.
    pub not_after: Timestamp,
}

// === impl Issued ===

impl Issued {
    /// Returns the certificate chain as PEM.
    pub fn pem(&self) -> String {
        pem::encode_certificates(&self.chain)
    }
}

// === impl Bundle ===

impl Bundle {
    /// Issues a workload certificate.
    ///
    /// The certificate never expires later than the issuer certificate or its root certificate.
    /// Otherwise a sidecar would renew too late and keep using a certificate that its peers reject.
    ///
    /// # Errors
    /// Fails if the workload has no valid SPIFFE ID, the issuer or its root has expired, or signing
    /// fails.
    pub fn issue(
        &self,
        spec: &CertificateSpec<'_>,
        validity: Validity,
        now: Timestamp,
        random: &dyn Random,
    ) -> Result<Issued> {
        let end = self.path_not_after();
        if now >= end {
            return Err(Error::IssuerExpired(end));
        }
        let (not_before, not_after) = validity.period(now, end)?;
        let template = Template {
            serial: random.serial()?,
            issuer: &self.issuer_name,
            subject: &der::name(&[]),
            not_before,
            not_after,
            public_key: spec.public_key.der(),
            extensions: self.extensions(spec)?,
        };
        let mut chain = vec![template.sign(&self.key)?];
        chain.extend(self.chain.iter().cloned());
        Ok(Issued {
            chain,
            not_before: whole_seconds(not_before),
            not_after: whole_seconds(not_after),
        })
    }

    fn extensions(&self, spec: &CertificateSpec<'_>) -> Result<Vec<Vec<u8>>> {
        let id = spec.workload.spiffe_id()?.to_string();
        let signer = self.issuer_key_id.as_deref();
        let extensions = [
            Some(extension::key_usage(&[KeyUsage::DigitalSignature])),
            Some(extension::server_and_client()),
            signer.map(extension::authority_key_id),
            Some(extension::alternative_names(spec.dns, &id)),
            images::extension(spec.images),
        ];
        Ok(extensions.into_iter().flatten().collect())
    }
}

// === impl Validity ===

impl Validity {
    /// Returns `not_before` and `not_after` for a certificate that must expire by `end`.
    ///
    /// Clients renew halfway through the validity period, including the backdated part. Backdating
    /// is therefore capped at a third of the remaining lifetime. Otherwise the halfway point could
    /// be in the past, and clients would renew in a tight loop.
    fn period(self, now: Timestamp, end: Timestamp) -> Result<(Timestamp, Timestamp)> {
        let ttl = self.ttl.as_nanos().max(MIN_TTL.as_nanos());
        let not_after = template::shifted(now, ttl)?.min(end);
        let remaining = i64::try_from(not_after.duration_since(now).as_nanos()).unwrap_or(i64::MAX);
        let skew = self.skew.as_nanos().clamp(0, remaining / 3);
        Ok((template::shifted(now, -skew)?, not_after))
    }
}

fn whole_seconds(at: Timestamp) -> Timestamp {
    Timestamp::from_second(at.as_second()).unwrap_or(at)
}
