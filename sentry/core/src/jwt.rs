//! JWT SVIDs, their signing key and their public JWKS. Sentry issues JWT SVIDs alongside
//! certificates.
//!
//! ```text
//!  key in PEM ------> SigningKey --+
//!                                  +--> Signer --> tokens, public key set
//!  key set in JSON ----------------+
//! ```

mod algorithm;
mod key;
pub(crate) mod key_set;
mod signer;

use std::fmt;

use zeroize::Zeroizing;

use crate::{Result, pem, random::Random};

pub use algorithm::Algorithm;
pub use key::SigningKey;
pub use signer::Signer;

/// The JWT signing key and its JWKS as they are stored, not yet validated.
#[derive(Clone, PartialEq, Eq)]
pub struct Parts {
    /// The JWT signing key, as PEM.
    pub key: Zeroizing<Vec<u8>>,
    /// The JWKS that relying parties use to verify tokens, as JSON.
    pub key_set: Vec<u8>,
}

/// Options for issuing JWT SVIDs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Signature algorithm.
    pub algorithm: Algorithm,
    /// Key ID for the `kid` header. Defaults to the key's thumbprint.
    pub key_id: Option<String>,
    /// Value of the `iss` claim. An empty string produces an empty claim, and `None` omits the
    /// claim.
    pub issuer: Option<String>,
    /// Time from issuance until a token expires.
    pub ttl: trilby_config::GoDuration,
    /// Allowed clock skew. The `nbf` claim is backdated by this duration.
    pub skew: trilby_config::GoDuration,
}

/// Validates a signing key and JWKS. Sentry calls this function if JWT SVIDs are disabled. A
/// misconfiguration is then reported immediately, instead of when someone enables JWT SVIDs.
///
/// # Errors
/// Fails if the signing key or the JWKS is invalid, or if the JWKS does not contain the key.
pub fn check(parts: &Parts, key_id: Option<&str>) -> Result<()> {
    let key = SigningKey::from_pem(&parts.key)?;
    key_set::publish(&parts.key_set, &key, key_id)?;
    Ok(())
}

/// Builds the JWKS for an existing signing key.
///
/// # Errors
/// Fails if the key cannot be parsed or does not support the configured algorithm.
pub fn complete(key: Zeroizing<Vec<u8>>, options: &Options) -> Result<Parts> {
    let signing = SigningKey::from_pem(&key)?;
    signing.check(options.algorithm)?;
    let key_set = key_set::of(&signing, options.algorithm, options.key_id.as_deref());
    Ok(Parts { key, key_set })
}

/// Generates a new RSA signing key and its JWKS.
///
/// # Errors
/// Fails if key generation fails or the configured algorithm is not an RSA algorithm.
pub fn generate(options: &Options, random: &dyn Random) -> Result<Parts> {
    let key = pem::encode("PRIVATE KEY", &random.rsa_key()?);
    complete(Zeroizing::new(key.into_bytes()), options)
}

// === impl Parts ===

impl fmt::Debug for Parts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Parts(..)")
    }
}
