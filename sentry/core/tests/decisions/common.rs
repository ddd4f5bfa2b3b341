//! Shared test fixtures: a CA and signing requests.

use std::cell::Cell;

use jiff::Timestamp;
use rcgen::{CertificateParams, DistinguishedName, KeyPair, SignatureAlgorithm};
use trilby_config::GoDuration;
use trilby_identity_core::{TrustDomain, Workload};
use trilby_sentry_core::{
    Bundle, CertificateSpec, Issued, Parts, PublicKey, Random, Result, Validity, generate::Profile,
    validator::SigningCaller,
};
use zeroize::Zeroizing;

pub(crate) const VALIDITY: Validity = Validity {
    ttl: GoDuration::from_secs(24 * 3600),
    skew: GoDuration::from_secs(15 * 60),
};

/// A deterministic random source that fills each buffer with the next byte value.
#[derive(Default)]
pub(crate) struct Counter(pub(crate) Cell<u8>);

impl Random for Counter {
    fn fill(&self, bytes: &mut [u8]) -> Result<()> {
        self.0.set(self.0.get().wrapping_add(1));
        bytes.fill(self.0.get());
        Ok(())
    }

    fn rsa_key(&self) -> Result<Zeroizing<Vec<u8>>> {
        let key = KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256).unwrap();
        Ok(Zeroizing::new(key.serialize_der()))
    }
}

pub(crate) fn now() -> Timestamp {
    "2026-02-03T04:05:06.789Z".parse().unwrap()
}

pub(crate) fn profile() -> Profile {
    Profile {
        trust_domain: TrustDomain::new("cluster.local").unwrap(),
        namespace: "dapr-system".to_owned(),
        skew: VALIDITY.skew,
        lifetime: GoDuration::from_secs(365 * 24 * 3600),
    }
}

pub(crate) fn parts() -> Parts {
    profile().generate(now(), &Counter::default()).unwrap()
}

pub(crate) fn bundle() -> Bundle {
    Bundle::load(&parts(), now()).unwrap()
}

/// Returns a CSR for `example.com`, a name that must never appear in the issued certificate.
pub(crate) fn request(algorithm: &'static SignatureAlgorithm) -> String {
    let key = KeyPair::generate_for(algorithm).unwrap();
    let mut params = CertificateParams::new(["example.com".to_owned()]).unwrap();
    params.distinguished_name = DistinguishedName::new();
    let name = &mut params.distinguished_name;
    name.push(rcgen::DnType::CommonName, "example.com");
    params.serialize_request(&key).unwrap().pem().unwrap()
}

pub(crate) fn public_key() -> PublicKey {
    PublicKey::from_request(request(&rcgen::PKCS_ED25519).as_bytes()).unwrap()
}

pub(crate) fn workload(namespace: &str, app_id: &str) -> Workload {
    Workload::new(TrustDomain::new("public").unwrap(), namespace, app_id)
}

pub(crate) fn spec<'a>(key: &'a PublicKey, workload: &'a Workload) -> CertificateSpec<'a> {
    CertificateSpec {
        public_key: key,
        workload,
        dns: &[],
        images: &[],
    }
}

pub(crate) fn issue(bundle: &Bundle, key: &PublicKey, validity: Validity) -> Issued {
    let workload = workload("default", "myapp");
    let issued = bundle.issue(&spec(key, &workload), validity, now(), &Counter::default());
    issued.unwrap()
}

pub(crate) fn caller<'a>(app_id: &'a str, namespace: &'a str) -> SigningCaller<'a> {
    SigningCaller {
        app_id,
        namespace,
        trust_domain: "",
        signing_request: b"csr",
    }
}
