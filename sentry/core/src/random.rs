//! The random source for keys, serial numbers and token IDs.

use zeroize::Zeroizing;

use crate::Result;

/// A cryptographically secure random source.
pub trait Random {
    /// Fills `bytes` with random data.
    ///
    /// # Errors
    /// Fails if the random source is unavailable.
    fn fill(&self, bytes: &mut [u8]) -> Result<()>;

    /// Generates a 2048-bit RSA key as PKCS#8 DER. This takes about 100 ms of CPU time.
    ///
    /// # Errors
    /// Fails if the random source is unavailable.
    fn rsa_key(&self) -> Result<Zeroizing<Vec<u8>>>;
}

impl dyn Random + '_ {
    /// Returns 16 random bytes for a certificate serial number or a token ID.
    pub(crate) fn serial(&self) -> Result<[u8; 16]> {
        let mut serial = [0; 16];
        self.fill(&mut serial).map(|()| serial)
    }

    /// Returns a random seed for a private key. The seed is zeroized on drop.
    pub(crate) fn seed(&self) -> Result<Zeroizing<[u8; 32]>> {
        let mut seed = Zeroizing::new([0; 32]);
        self.fill(seed.as_mut()).map(|()| seed)
    }
}

/// A deterministic random source for tests. It fills each buffer from a counter.
#[cfg(test)]
#[derive(Default)]
pub(crate) struct Counter(std::cell::Cell<u64>);

#[cfg(test)]
impl Random for Counter {
    fn fill(&self, bytes: &mut [u8]) -> Result<()> {
        self.0.set(self.0.get() + 1);
        let count = self.0.get().to_le_bytes();
        let bytes = bytes.iter_mut().zip(count.iter().cycle());
        bytes.for_each(|(byte, count)| *byte = *count);
        Ok(())
    }

    fn rsa_key(&self) -> Result<Zeroizing<Vec<u8>>> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256);
        Ok(Zeroizing::new(key.unwrap().serialize_der()))
    }
}
