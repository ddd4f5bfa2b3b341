//! The operating system's secure random source.

use aws_lc_rs::encoding::{AsDer as _, Pkcs8V1Der};
use aws_lc_rs::rand;
use aws_lc_rs::rsa::{KeyPair, KeySize};
use trilby_sentry_core::{Random, Result};
use zeroize::Zeroizing;

/// A [`Random`] implementation that uses the operating system's secure random source.
#[derive(Clone, Copy, Debug)]
pub struct SystemRandom;

// === impl SystemRandom ===

impl Random for SystemRandom {
    fn fill(&self, bytes: &mut [u8]) -> Result<()> {
        Ok(rand::fill(bytes)?)
    }

    fn rsa_key(&self) -> Result<Zeroizing<Vec<u8>>> {
        let key: Pkcs8V1Der<'static> = KeyPair::generate(KeySize::Rsa2048)?.as_der()?;
        Ok(Zeroizing::new(key.as_ref().to_vec()))
    }
}
