//! Fuzzes the parsing of certificate signing requests (CSRs), peer certificates and CA bundles.
//!
//! The input is used in three ways: as PEM, as DER, and as the DER body of a CSR or certificate. In
//! the third case, the fuzz target adds a signature to the body.

use std::{sync::LazyLock, time::Duration};

use rustls_pki_types::{CertificateDer, UnixTime};
use trilby_config::GoDuration;
use trilby_identity_core::{TrustBundle, TrustDomain, svid};
use trilby_sentry_core::{
    Bundle, CertificateSpec, Error, Issued, Parts, PublicKey, Random, Validity, ca::KnownRoots,
    generate::Profile, pem,
};
use webpki::{ALL_VERIFICATION_ALGS, EndEntityCert, KeyUsage, anchor_from_trusted_cert};
use yasna::models::ObjectIdentifier;
use zeroize::Zeroizing;

use crate::fixtures::{KEY, NOW, SEED_BYTE, workload};

const ED25519: [u64; 4] = [1, 3, 101, 112];
const VALIDITY: Validity = Validity {
    ttl: GoDuration::from_secs(24 * 3600),
    skew: GoDuration::from_secs(900),
};

/// A CA whose root and issuer both use [`KEY`].
static PARTS: LazyLock<Parts> = LazyLock::new(|| {
    let profile = Profile {
        trust_domain: TrustDomain::new("cluster.local").unwrap(),
        namespace: "dapr-system".to_owned(),
        skew: VALIDITY.skew,
        lifetime: GoDuration::from_secs(365 * 24 * 3600),
    };
    profile.generate(NOW, &Constant).unwrap()
});
static BUNDLE: LazyLock<Bundle> = LazyLock::new(|| Bundle::load(&PARTS, NOW).unwrap());

/// A source of randomness that always yields the seed of [`KEY`].
struct Constant;

pub(crate) fn check(input: &[u8]) {
    check_pem(input);
    for der in [input, &signed(input)] {
        let _ = svid::peer_id(&der.into());
        check_pem(pem::encode("CERTIFICATE", der).as_bytes());
    }
}

fn signed(body: &[u8]) -> Vec<u8> {
    let signature = KEY.sign(body);
    let algorithm = ObjectIdentifier::from_slice(&ED25519);
    yasna::construct_der(|writer| {
        writer.write_sequence(|fields| {
            fields.next().write_der(body);
            fields
                .next()
                .write_sequence(|fields| fields.next().write_oid(&algorithm));
            fields.next().write_bitvec_bytes(signature.as_ref(), 512);
        });
    })
}

/// Passes `text` to every PEM parser. One text works for all parsers, because sentry also accepts a
/// CSR that is labeled `CERTIFICATE`.
fn check_pem(text: &[u8]) {
    if let Ok(key) = PublicKey::from_request(text) {
        check_request(&key);
    }
    let _ = KnownRoots::from_pem(&String::from_utf8_lossy(text));
    let mut as_root = PARTS.clone();
    let mut as_issuer = PARTS.clone();
    as_root.anchors = text.to_vec();
    as_issuer.issuer_chain = text.to_vec();
    for parts in [as_root, as_issuer] {
        if let Ok(bundle) = Bundle::load(&parts, NOW) {
            check_bundle(&bundle, &parts);
        }
    }
}

/// Checks that the CA issues a certificate for the key of an accepted CSR. An independent verifier
/// must accept that certificate.
fn check_request(key: &PublicKey) {
    let issued = issue(&BUNDLE, key).expect("an accepted CSR gets a certificate");
    let roots = pem::certificates(&PARTS.anchors).unwrap();
    let anchors = [anchor_from_trusted_cert(&roots[0]).unwrap()];
    let now = UnixTime::since_unix_epoch(Duration::from_secs(NOW.as_second().cast_unsigned()));
    let leaf = EndEntityCert::try_from(&issued.chain[0]).expect("peers can parse the certificate");
    assert_eq!(*leaf.subject_public_key_info(), *key.der());
    let issuers = &issued.chain[1..];
    let usage = KeyUsage::client_auth();
    let path = leaf.verify_for_usage(
        ALL_VERIFICATION_ALGS,
        &anchors,
        issuers,
        now,
        usage,
        None,
        None,
    );
    assert_eq!(path.err(), None);
}

/// Checks that services can read the root certificates of an accepted CA bundle. Also checks that
/// no certificate outlives its issuer.
fn check_bundle(bundle: &Bundle, parts: &Parts) {
    TrustBundle::from_pem(bundle.anchors_pem()).expect("services can read the trust anchors");
    let key = trilby_sentry_core::PrivateKey::from_pem(&parts.issuer_key).unwrap();
    match issue(bundle, &PublicKey::from(&key)) {
        Ok(issued) => {
            let expiry = |certificate: &CertificateDer<'_>| svid::validity(certificate).unwrap().1;
            assert!(expiry(&issued.chain[0]) <= expiry(&issued.chain[1]));
        }
        Err(error) => assert!(
            matches!(error, Error::IssuerExpired(expiry) if expiry <= NOW),
            "{error}"
        ),
    }
}

/// Issues a certificate. Checks that the certificate always has the workload's identity, regardless
/// of the fuzz input.
fn issue(bundle: &Bundle, public_key: &PublicKey) -> Result<Issued, Error> {
    let workload = workload();
    let spec = CertificateSpec {
        public_key,
        workload: &workload,
        dns: &[],
        images: &[],
    };
    let issued = bundle.issue(&spec, VALIDITY, NOW, &Constant)?;
    let id = svid::peer_id(&issued.chain[0]).expect("the certificate is an SVID");
    assert_eq!(id, workload.spiffe_id().unwrap());
    Ok(issued)
}

impl Random for Constant {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), Error> {
        bytes.fill(SEED_BYTE);
        Ok(())
    }

    fn rsa_key(&self) -> Result<Zeroizing<Vec<u8>>, Error> {
        Err(Error::Text("the fuzz target generates no RSA keys"))
    }
}
