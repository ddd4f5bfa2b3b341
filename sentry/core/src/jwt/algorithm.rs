//! JWT signature algorithms (RFC 7518 section 3.1, RFC 8037).

use std::{fmt, str::FromStr};

use crate::{Error, Result};

/// A supported JWT signature algorithm, such as `RS256`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Algorithm(pub(super) &'static str);

const ALL: [&str; 10] = [
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA",
];

impl FromStr for Algorithm {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let known = ALL.into_iter().find(|name| *name == text).map(Self);
        known.ok_or_else(|| Error::JwtAlgorithm(text.to_owned(), ALL.join(", ")))
    }
}

impl fmt::Display for Algorithm {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.0)
    }
}
