//! The certificate of a workload.

use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use trilby_config::GoDuration;
use trilby_identity_core::Workload;

use crate::images::{self, Image};
use crate::x509::der;
use crate::x509::extension::{self, KeyUsage};
use crate::x509::template::{self, Template};
use crate::{Error, Result, bundle::Bundle, pem, random::Random, request::PublicKey};

/// Certificates live as long at least, whatever the Configuration says: a sidecar that starts asks
/// for one, and needs the time to use it.
const MIN_TTL: GoDuration = GoDuration::from_secs(10);

/// How long certificates are valid, from the Configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// From now to the end; less than 10 s counts as 10 s.
    pub ttl: GoDuration,
    /// From the beginning to now; at most a third of what is left of the certificate's life.
    pub skew: GoDuration,
}

/// What a certificate is to say.
#[derive(Clone, Copy, Debug)]
pub struct CertificateSpec<'a> {
    /// The key of the workload.
    pub public_key: &'a PublicKey,
    /// Who the workload is.
    pub workload: &'a Workload,
    /// Host names and addresses, for the services that answer to any (see [`crate::dns`]).
    pub dns: &'a [String],
    /// Images that the workload runs, if known.
    pub images: &'a [Image],
}

/// A certificate and the chain to a root, without the root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issued {
    /// The workload's certificate first, each signed by the next.
    pub chain: Vec<CertificateDer<'static>>,
    /// Begin of the workload's certificate, in whole seconds.
    pub not_before: Timestamp,
    /// End of the workload's certificate, in whole seconds.
    pub not_after: Timestamp,
}

// === impl Issued ===

impl Issued {
    /// The chain as PEM.
    pub fn pem(&self) -> String {
        pem::encode_certificates(&self.chain)
    }
}

// === impl Bundle ===

impl Bundle {
    /// Issues a certificate.
    ///
    /// It never outlives the issuer or the issuer's root: a sidecar would hold a certificate that
    /// its peers refuse, and would renew it too late.
    ///
    /// # Errors
    /// If the workload has no SPIFFE ID, the issuer has ended, or the signature fails.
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
    /// Clients renew at half of the validity, the back-dated part included. That part is a third of
    /// what is left at most: else the half could lie in the past, and they would ask without a
    /// pause.
    fn period(self, now: Timestamp, end: Timestamp) -> Result<(Timestamp, Timestamp)> {
        let ttl = self.ttl.as_nanos().max(MIN_TTL.as_nanos());
        let not_after = template::shifted(now, ttl)?.min(end);
        let left = i64::try_from(not_after.duration_since(now).as_nanos()).unwrap_or(i64::MAX);
        let skew = self.skew.as_nanos().clamp(0, left / 3);
        Ok((template::shifted(now, -skew)?, not_after))
    }
}

fn whole_seconds(at: Timestamp) -> Timestamp {
    Timestamp::from_second(at.as_second()).unwrap_or(at)
}
