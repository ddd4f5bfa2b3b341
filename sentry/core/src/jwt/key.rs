//! JWT signing keys. A key is parsed once and reused for every token.

use std::fmt;

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING,
    ECDSA_P521_SHA512_FIXED_SIGNING, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair,
    KeyPair as _, RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RSA_PSS_SHA256,
    RSA_PSS_SHA384, RSA_PSS_SHA512, RsaEncoding, RsaKeyPair,
};
use aws_lc_rs::{error::Unspecified, rand::SystemRandom};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use rustls_pki_types::{PrivateKeyDer, pem::PemObject};
use serde_json::{Value, json};
use zeroize::Zeroize as _;

use super::Algorithm;
use crate::{Error, Result};

/// A private key that signs JWTs. Its `Debug` output hides the key material.
pub struct SigningKey {
    pair: Pair,
    /// The public key as a JWK, with only the members that its key type requires.
    pub(super) public: Value,
}

enum Pair {
    Rsa(RsaKeyPair),
    Ec(EcdsaKeyPair, &'static Curve),
    Ed25519(Ed25519KeyPair),
}

/// Algorithms that an RSA key supports. Every other key type supports exactly one algorithm.
static RSA: [(&str, &dyn RsaEncoding); 6] = [
    ("RS256", &RSA_PKCS1_SHA256),
    ("RS384", &RSA_PKCS1_SHA384),
    ("RS512", &RSA_PKCS1_SHA512),
    ("PS256", &RSA_PSS_SHA256),
    ("PS384", &RSA_PSS_SHA384),
    ("PS512", &RSA_PSS_SHA512),
];

/// An elliptic curve. The fields are the curve's name in a JWK, the name of the only JWT algorithm
/// for the curve, and the implementation of that algorithm.
struct Curve(&'static str, &'static str, &'static EcdsaSigningAlgorithm);

static CURVES: [Curve; 3] = [
    Curve("P-256", "ES256", &ECDSA_P256_SHA256_FIXED_SIGNING),
    Curve("P-384", "ES384", &ECDSA_P384_SHA384_FIXED_SIGNING),
    Curve("P-521", "ES512", &ECDSA_P521_SHA512_FIXED_SIGNING),
];

// === impl SigningKey ===

impl SigningKey {
    /// Parses the first private key in `pem`.
    ///
    /// # Errors
    /// Fails if `pem` contains no private key, or the key type cannot sign JWTs.
    pub fn from_pem(pem: &[u8]) -> Result<Self> {
        let der = PrivateKeyDer::from_pem_slice(pem);
        let mut der = der.map_err(Error::JwtKey)?;
        let pair = Pair::from_der(&der);
        der.zeroize();
        let pair = pair.ok_or(Error::Text(
            "the JWT signing key is neither RSA nor ECDSA (P-256, P-384, P-521) nor Ed25519",
        ))?;
        Ok(Self {
            public: pair.public(),
            pair,
        })
    }

    /// Returns an error if this key cannot sign with `algorithm`.
    pub(super) fn check(&self, algorithm: Algorithm) -> Result<()> {
        let (kind, is_supported) = match &self.pair {
            Pair::Rsa(_) => ("RSA", rsa(algorithm).is_some()),
            Pair::Ec(_, Curve(name, only, _)) => (*name, *only == algorithm.0),
            Pair::Ed25519(_) => ("Ed25519", algorithm.0 == "EdDSA"),
        };
        is_supported
            .then_some(())
            .ok_or(Error::JwtKeyUse(kind, algorithm.0))
    }

    /// Signs `message`. `algorithm` only matters for RSA keys, which support several algorithms.
    pub(super) fn sign(
        &self,
        algorithm: Algorithm,
        message: &[u8],
    ) -> Result<Vec<u8>, Unspecified> {
        let random = SystemRandom::new();
        match &self.pair {
            Pair::Rsa(pair) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                let encoding = rsa(algorithm).ok_or(Unspecified)?;
                pair.sign(encoding, &random, message, &mut signature)?;
                Ok(signature)
            }
            Pair::Ec(pair, _) => Ok(pair.sign(&random, message)?.as_ref().to_vec()),
            Pair::Ed25519(pair) => Ok(pair.sign(message).as_ref().to_vec()),
        }
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SigningKey(..)")
    }
}

fn rsa(algorithm: Algorithm) -> Option<&'static dyn RsaEncoding> {
    let known = RSA.iter().find(|(name, _)| *name == algorithm.0);
    known.map(|(_, encoding)| *encoding)
}

// === impl Pair ===

impl Pair {
    fn from_der(der: &PrivateKeyDer<'_>) -> Option<Self> {
        let bytes = der.secret_der();
        let on_curve = |curve: &'static Curve| {
            let pair = EcdsaKeyPair::from_private_key_der(curve.2, bytes).ok()?;
            Some(Self::Ec(pair, curve))
        };
        match der {
            PrivateKeyDer::Pkcs1(_) => RsaKeyPair::from_der(bytes).ok().map(Self::Rsa),
            PrivateKeyDer::Sec1(_) => CURVES.iter().find_map(on_curve),
            _ => {
                let rsa = RsaKeyPair::from_pkcs8(bytes).ok().map(Self::Rsa);
                let ed25519 = || Ed25519KeyPair::from_pkcs8(bytes).ok().map(Self::Ed25519);
                let ec = || CURVES.iter().find_map(on_curve);
                rsa.or_else(ed25519).or_else(ec)
            }
        }
    }

    fn public(&self) -> Value {
        let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        match self {
            Self::Rsa(pair) => {
                let key = pair.public_key();
                let modulus = text(key.modulus().big_endian_without_leading_zero());
                let exponent = text(key.exponent().big_endian_without_leading_zero());
                json!({"kty": "RSA", "n": modulus, "e": exponent})
            }
            Self::Ec(pair, curve) => {
                // An uncompressed point is the byte 0x04, followed by both coordinates.
                let point = pair.public_key().as_ref().get(1..).unwrap_or_default();
                let (x, y) = point.split_at(point.len() / 2);
                json!({"kty": "EC", "crv": curve.0, "x": text(x), "y": text(y)})
            }
            Self::Ed25519(pair) => {
                json!({"kty": "OKP", "crv": "Ed25519", "x": text(pair.public_key().as_ref())})
            }
        }
    }
}
