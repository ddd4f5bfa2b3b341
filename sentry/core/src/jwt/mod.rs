//! Tokens beside certificates: JWT SVIDs, their signing key, and the key set that is published.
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

/// The two texts that tokens are made from.
#[derive(Clone, PartialEq, Eq)]
pub struct Parts {
    /// The signing key, PEM.
    pub key: Zeroizing<Vec<u8>>,
    /// The key set that verifiers read, JSON.
    pub key_set: Vec<u8>,
}

/// How tokens are made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Signature algorithm.
    pub algorithm: Algorithm,
    /// Name of the key in headers; made from the key if not given.
    pub key_id: Option<String>,
    /// Claim `iss`; an empty one is written too.
    pub issuer: Option<String>,
    /// From now to the end of a token.
    pub ttl: trilby_config::GoDuration,
    /// From the beginning of a token to now.
    pub skew: trilby_config::GoDuration,
}

/// Reads what tokens would be made from, though none are made: a mistake is found when it is
/// made, not when tokens are switched on.
///
/// # Errors
/// Says which of the two is wrong.
pub fn check(parts: &Parts, key_id: Option<&str>) -> Result<()> {
    let key = SigningKey::from_pem(&parts.key)?;
    key_set::publish(&parts.key_set, &key, key_id)?;
    Ok(())
}

/// Makes the key set of a key that has none.
///
/// # Errors
/// If the key can't be read, or not sign as asked.
pub fn complete(key: Zeroizing<Vec<u8>>, options: &Options) -> Result<Parts> {
    let signing = SigningKey::from_pem(&key)?;
    signing.check(options.algorithm)?;
    let key_set = key_set::of(&signing, options.algorithm, options.key_id.as_deref());
    Ok(Parts { key, key_set })
}

/// Makes the parts of a new key.
///
/// # Errors
/// If the key can't sign as asked.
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
